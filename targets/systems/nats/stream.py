"""The stream of the clients."""

STREAM = "shakedown"
SUBJECTS = ["register.*", "set.*", "check"]
REPLICAS = 3
CONFIGURATION = {"max_msgs_per_subject": 1, "allow_direct": True}

"""A test whose client has the bug in its argument. Errors are allowed, and wrong results are not."""

import os
import socket
import sys

bug = sys.argv[1]
host, port = os.environ["SHAKEDOWN_ADDRESSES"].split(":")


def echo_numbers() -> None:
    with socket.create_connection((host, int(port)), timeout=0.1) as connection:
        for number in range(8):
            request = b"echo %d\n" % number
            connection.sendall(request)
            try:
                reply = connection.recv(len(request))
            except TimeoutError:
                if bug == "keeps-connection":
                    continue
                raise
            if not reply and bug != "ignores-end":
                return
            if reply != request:
                sys.exit(f"wrong reply {reply!r}")


for _ in range(20):
    try:
        echo_numbers()
    except OSError as error:
        print(error)

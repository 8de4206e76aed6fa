# The configuration of a node. shakedown replaces the words in braces.
hazelcast:
  properties:
    hazelcast.phone.home.enabled: false
    hazelcast.socket.bind.any: false
    # `interfaces` accepts only the address of an interface, which most loopback addresses are not.
    hazelcast.local.localAddress: {ip}
    hazelcast.wait.seconds.before.join: 0
    hazelcast.partition.count: 7
    # The cluster splits after some seconds without a heartbeat, and looks for its other part every 2 s. By default these take minutes.
    hazelcast.heartbeat.interval.seconds: 1
    hazelcast.max.no.heartbeat.seconds: 5
    hazelcast.merge.first.run.delay.seconds: 2
    hazelcast.merge.next.run.delay.seconds: 2
    # A node does not repeat an operation on a map whose outcome is unknown.
    hazelcast.operation.fail.on.indeterminate.state: true

  network:
    public-address: {advertised}:{port}
    port:
      port: {port}
      auto-increment: false
    # Nodes contact only each other. Auto-detection would ask the metadata services of cloud providers.
    join:
      auto-detection:
        enabled: false
      multicast:
        enabled: false
      tcp-ip:
        enabled: true
        member-list: [{peers}]

  cp-subsystem:
    # Only CP members log the line that `ready` waits for.
    cp-member-count: {peers.count}
    # A node does not replicate an operation again whose outcome is unknown.
    fail-on-indeterminate-operation-state: true
    raft-algorithm:
      # A leader that fails is noticed after 2 s, by default after 25 s.
      leader-election-timeout-in-millis: 1000
      leader-heartbeat-period-in-millis: 500
      max-missed-leader-heartbeat-count: 4

  jet:
    enabled: false
  metrics:
    enabled: false

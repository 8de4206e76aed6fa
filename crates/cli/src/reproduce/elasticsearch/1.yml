node.name: {name}
network.host: {ip}
path.data: {data}
script.disable_dynamic: true

discovery.zen.ping.multicast.enabled: false
discovery.zen.ping.unicast.hosts: "{peers}"
discovery.zen.minimum_master_nodes: 2

# By default a failed node is noticed after 90 s.
discovery.zen.fd.ping_timeout: 1s
discovery.zen.fd.ping_retries: 2

index.number_of_shards: 1
index.number_of_replicas: 2

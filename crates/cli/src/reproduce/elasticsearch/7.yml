node.name: {name}
network.host: {ip}
path.data: {data}
path.logs: {dir}
node.store.allow_mmap: false
cluster.routing.allocation.disk.threshold_enabled: false

# A cluster refuses to start with fewer than 65,535 file descriptors, which containers often have.
discovery.type: single-node

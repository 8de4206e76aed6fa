cluster_name: shakedown
listen_address: {ip}
broadcast_address: {advertised}
rpc_address: {ip}
native_transport_port: {port}
seed_provider:
  - class_name: org.apache.cassandra.locator.SimpleSeedProvider
    parameters: [{seeds: "{peers}"}]    # all nodes: one that restarts while it reaches no seed would give up
endpoint_snitch: SimpleSnitch
partitioner: org.apache.cassandra.dht.Murmur3Partitioner

# Empty nodes start at the same time. Each then holds a copy of all data.
num_tokens: 1
auto_bootstrap: false

commitlog_sync: {value.sync}
{value.log_format}

# Recommended by the file cassandra_latest.yaml of Cassandra 5.
paxos_variant: v2

# Below `request_timeout`, so that clients get these errors.
read_request_timeout: 2000ms
write_request_timeout: 2000ms
cas_contention_timeout: 1800ms

# Small nodes.
commitlog_segment_size: 8MiB
commitlog_total_space: 64MiB
memtable_heap_space: 64MiB
memtable_offheap_space: 64MiB
file_cache_size: 32MiB
networking_cache_size: 32MiB
concurrent_compactors: 1
auto_snapshot: false

cluster_name: shakedown
workdir: {data}
listen_address: {ip}
broadcast_address: {advertised}
rpc_address: {ip}
native_transport_port: {port}
api_address: {ip}
prometheus_address: {ip}
seed_provider:
  - class_name: org.apache.cassandra.locator.SimpleSeedProvider
    parameters: [{seeds: "{peers}"}]
endpoint_snitch: SimpleSnitch

# Starts on any file system, without the checks of a server in production.
developer_mode: true
ring_delay_ms: 0
auto_snapshot: false

# Some versions have no lightweight transactions on tablets.
tablets_mode_for_new_keyspaces: disabled

# Below `request_timeout`, so that clients get these errors.
read_request_timeout_in_ms: 2000
write_request_timeout_in_ms: 2000
cas_contention_timeout_in_ms: 1800

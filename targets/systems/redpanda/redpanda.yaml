# The configuration of a node.
redpanda:
  data_directory: {data}
  node_id: {index}
  empty_seed_starts_cluster: false
  seed_servers: [{peers}]
  rpc_server: { address: {ip}, port: 33145 }
  advertised_rpc_api: { address: {advertised}, port: 33145 }
  kafka_api: [{ address: {ip}, port: 9092 }]
  advertised_kafka_api: [{ address: {advertised}, port: 9092 }]
  admin: [{ address: {ip}, port: 9644 }]
  # By default a node refuses to start after it was killed six times within an hour.
  crash_loop_limit: null

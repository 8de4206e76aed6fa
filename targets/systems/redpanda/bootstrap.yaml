# The configuration of the cluster, which Redpanda reads at its first start.
default_topic_replications: {value.replicas} {peers.count}
write_caching_default: "false"
auto_create_topics_enabled: false
# No reports go to the vendor.
enable_metrics_reporter: false
storage_min_free_bytes: 10485760
# By default each replica reserves 32 MiB, which is 6 GiB for the topics of a run.
segment_fallocation_step: 32768
{value.thresholds}

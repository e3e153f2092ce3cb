# The records have old timestamps, so the topics need unlimited retention.
topics:
  flights: { partitions: 4, configs: { retention.ms: -1 } }
  arrivals: { partitions: 2, configs: { retention.ms: -1 } }
  stocks: { partitions: 3, configs: { retention.ms: -1 } }
  targets: { partitions: 2, configs: { retention.ms: -1 } }
  airports: { partitions: 2, configs: { cleanup.policy: compact } }

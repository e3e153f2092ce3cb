# The events are old, so the topics need unlimited retention. Persons and auctions have their id as the key, and bids have no key.
topics:
  persons: { partitions: 2, configs: { retention.ms: -1 } }
  auctions: { partitions: 3, configs: { retention.ms: -1 } }
  bids: { partitions: 4, configs: { retention.ms: -1 } }
  labels: { partitions: 1, configs: { cleanup.policy: compact } }

topics:
  sales: { partitions: 2 }
  crowds: { partitions: 1 }
  orders: { partitions: 2 }
  payments: { partitions: 2 }
  deliveries: { partitions: 3 }
  products:
    partitions: 1
    configs: { cleanup.policy: compact }

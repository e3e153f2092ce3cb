pipelines:
  paid:
    from: orders
    allow: [unmatched]
    steps:
      - join: { topic: payments, type: stream-table, kind: left, as: partner }
    to: paid

  paid-at-the-time:
    from: orders
    allow: [unmatched]
    steps:
      - key: value.shop
      - join: { topic: payments, history: 1d, grace: 30m, kind: left, as: partner }
    to: paid-at-the-time

  delivered:
    from: orders
    allow: [unmatched]
    steps:
      - join:
          topic: deliveries
          key: value.shop
          time: value.at
          type: stream-stream
          kind: outer
          before: 19m
          after: 9m
          grace: 30m
          as: partner
    to: delivered

  accounts:
    from: orders
    steps:
      - join: { topic: payments, type: table-table, kind: outer, as: partner }
    to: accounts

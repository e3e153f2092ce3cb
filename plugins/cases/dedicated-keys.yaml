deployment:
  config: { keys: "acme, globex," }
  partitions: 7

tests:
  - name: gives each chosen key its own partition
    steps:
      - send: [{ key: globex }, { key: acme }]
        expect: [{ partition: 1 }, { partition: 0 }]

  - name: spreads other keys over the remaining partitions
    steps:
      - send: [{ key: ada }, { key: bob }, { key: zoë }, { key: null }]
        expect: [{ partition: 4 }, { partition: 6 }, { partition: 6 }, { partition: 2 }]

  - name: needs a partition for the other keys
    deployment: { partitions: 2 }
    steps:
      - send: [{ key: ada }]
        rejected: [the topic needs more partitions than there are dedicated keys]

  - name: needs its keys
    deployment: { config: {} }
    start_error: keys

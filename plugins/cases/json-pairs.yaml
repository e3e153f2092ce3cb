deployment:
  join: { type: stream-table, kind: left }

tests:
  - name: pairs each row with the table's value, or with null
    steps:
      - send:
          - { side: right, key: ann, value: { city: Köln }, time: 1s }
      - send:
          - { key: ann, value: { amount: 3 }, time: 2s }
          - { key: bob, value: { amount: 5 }, time: 3s }
        expect:
          - { key: ann, value: [{ amount: 3 }, { city: Köln }], time: 2s }
          - { key: bob, value: [{ amount: 5 }, null], time: 3s }

  - name: takes the key from the right side if the left side is missing
    deployment:
      join: { type: table-table, kind: outer }
    steps:
      - send: [{ side: right, key: ann, value: 1 }]
        expect: [{ key: ann, value: [null, 1] }]

  - name: rejects a value that is not JSON
    steps:
      - send: [{ key: ann, value: text }, { key: bob, value: 2 }]
        expect: [{ key: bob, value: [2, null] }]
        rejected: [not JSON]

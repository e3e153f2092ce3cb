pipeline: sessions
tests:
  - name: sums a session and reports a late record
    steps:
      - send:
          - { key: a, value: { user: ada, amount: 1 }, time: 1h }
          - { key: a, value: { user: ada, amount: 2 }, time: 70m }
          - { key: a, value: { user: bob, amount: 4 }, time: 3h }
          - { key: a, value: { user: cy, amount: 8 }, time: 1m }
        late: [{ key: cy }]
        expect:
          - { key: ada, value: { amount: 3 } }
          - { key: bob, value: { amount: 4 } }

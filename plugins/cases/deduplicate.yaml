tests:
  - name: forgets a key after the configured event time
    deployment:
      config: { within_ms: 10000 }
    steps:
      - send: [{ key: a, value: 1, time: 0s }, { key: a, value: 2, time: 9s }]
        expect: [{ key: a, value: 1 }]
      - send: [{ key: b, value: 3, time: 11s }]
        expect: [{ key: b, value: 3 }]
      - send: [{ key: a, value: 4, time: 12s }, { key: b, value: 5 }]
        expect: [{ key: a, value: 4 }]

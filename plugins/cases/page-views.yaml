deployment:
  window: { type: hopping, size_ms: 2000, advance_ms: 1000 }
  emit: final

tests:
  - name: takes keys and event times from the value
    steps:
      - send:
          - { key: ann, value: { page: /über, time: 1700000001500 } }
          - { key: bob, value: { page: /über, time: 1700000001700 } }
          - { key: bob, value: { page: /über } }
        rejected: [the value needs a page and a time]
      - send:
          - { value: { page: /über, time: 1700000002100 } }
        expect:
          - { key: /über, value: { from: 1700000000000, to: 1700000002000, views: 2 }, time: 1700000001700 }
      - send:
          - { value: { page: /help, time: 1700000003000 } }
        expect:
          - { key: /über, value: { from: 1700000001000, to: 1700000003000, views: 3 }, time: 1700000002100 }

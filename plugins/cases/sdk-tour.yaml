deployment:
  extra_outputs: [second]

tests:
  - name: a store keeps values and counters
    steps:
      - send:
          - { key: a, value: get }
          - { key: a, value: put ä🙂 }
          - { key: a, value: get }
          - { key_hex: 00ff, value: add 5000000000 }
          - { key: empty, value: put }
        expect: [{ value: null }, { key: a, value: ä🙂 }, { key_hex: 00ff, value: "5000000000" }]
      - send:
          - { key_hex: 00ff, value: add -5000000002 }
          - { key: a, value: remove }
          - { key: a, value: get }
          - { key: empty, value: get }
        expect: [{ value: "-2" }, { value: null }, { value: "" }]

  - name: a scan crosses pages and stops at its end
    steps:
      - send:
          - { key: k, value: fill 600 }
          - { key: k99, value: put last }
          - { key: k, value: scan }
          - { key: k1, value: scan k2 }
          - { key: z, value: scan }
        expect:
          - { value: "600" }
          - { key: k99, value: last }
          - { value: "111" }
          - { key: k199, value: "" }
          - { value: "0" }

  - name: a value expires by the wall clock
    steps:
      - send: [{ key: a, value: put-for-a-minute x }]
      - wait: 59s
        send: [{ key: a, value: get }]
        expect: [{ value: x }]
      - wait: 2s
        send: [{ key: a, value: get }]
        expect: [{ value: null }]

  - name: an event-time timer fires unless it is cancelled
    steps:
      - send:
          - { key: a, value: remind 1000, time: 1700000000000 }
          - { key: b, value: remind 1000 }
          - { key: b, value: cancel }
      - send: [{ key: c, value: remove, time: 1700000000999 }]
      - send: [{ key: c, value: remove, time: 1700000005000 }]
        expect: [{ key: a, value: reminder 1700000001000, time: 1700000001000 }]

  - name: a wall-clock timer fires without rows
    steps:
      - send: [{ key: a, value: alarm 3600000 }]
      - wait: 30m
      - wait: 1h
        expect: [{ key: a, value: wall-clock }]

  - name: new and forwarded rows keep their order, headers and times
    steps:
      - send:
          - { key: a, value: copy x, time: 7, headers: { trace: t1 } }
        expect:
          - { key: null, value: first, time: 7, headers: { trace: t1 } }
          - { key: a, value: "", time: 7, headers: { trace: t1, copy: x, empty: null } }
          - { key: a, value: copy x, time: 7, headers: { trace: t1 } }
          - { key: a, value: null, time: 7 }
          - { output: 1, key: a, value: x, time: 8, headers: { trace: t1 } }

  - name: a row knows its position and headers
    steps:
      - send: [{ key: a, value: inspect, time: 5 }]
        expect: [{ value: 0 0 0 5 }]
      - send:
          - { key: a, value: inspect, time: 6 }
          - { key: a, value: inspect, time: 1700000000000, headers: { ü: ö, none: null } }
        expect: [{ value: 0 0 1 6 }, { value: 0 0 2 1700000000000 ü=ö none= }]

  - name: the output of a rejected row is dropped
    steps:
      - send: [{ key: a, value: get }, { key: b, value: jump }, { key: c, value: get }]
        expect: [{ key: a }, { key: c }]
        rejected: [unknown command jump]

tests:
  - name: maps, drops and rejects rows
    steps:
      - send:
          - { key: a, value: größe, time: 5, headers: { trace: t1 } }
          - { value: "" }
          - { value_hex: ff }
        expect: [{ key: a, value: GRÖSSE, time: 5, headers: { trace: t1 } }]
        rejected: [the value is not UTF-8]

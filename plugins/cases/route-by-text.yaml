deployment:
  config: { text: error }

tests:
  - name: keeps the rows that contain the text
    steps:
      - send:
          - { key: a, value: "error: disk full", time: 1s, headers: { host: alpha } }
          - { key: b, value: all is well }
          - { key: c, value: "größer: ein error 🙂", time: 2s }
        expect:
          - { key: a, value: "error: disk full", time: 1s, headers: { host: alpha } }
          - { key: c, value: "größer: ein error 🙂", time: 2s }

  - name: routes the other rows to a second output
    deployment:
      config: { text: error, others: route }
      extra_outputs: [others]
    steps:
      - send: [{ value: fine }, { value: error }, { value: "" }]
        expect: [{ value: error }, { output: 1, value: fine }, { output: 1, value: "" }]

  - name: rejects a null value and continues
    steps:
      - send: [{ key: a, value: null }, { key: b, value: error }]
        expect: [{ key: b }]
        rejected: [the value is null]

  - name: refuses an invalid setting
    deployment:
      config: { text: error, others: keep }
    start_error: others must be drop or route

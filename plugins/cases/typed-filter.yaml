tests:
  - name: keeps the rows that contain the text
    deployment:
      config: { text: error }
    steps:
      - send: [{ key: a, value: fine }, { key: b, value: an error }, { key: c }]
        expect: [{ key: b, value: an error }]
        rejected: [the value is null]

deployment:
  config: { fields: "id, name" }

tests:
  - name: accepts complete records and tombstones
    steps:
      - send:
          - { value: { id: 1, name: null, extra: true } }
          - { key: a, value: null }

  - name: says what is wrong with each record
    steps:
      - send:
          - { value: { id: 1 } }
          - { value: { id: 2, name: Ann } }
          - { value: [id, name] }
        rejected: ['the field "name" is missing', the value is not a JSON object]

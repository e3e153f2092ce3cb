tests:
  - name: a registered schema is found by its id and as the latest
    steps:
      - send:
          - { value: latest counts }
          - { value: 'register counts AVRO "int"' }
          - { value: latest counts }
          - { value: 'register counts AVRO "long"' }
          - { value: latest counts }
          - { value: id 1 }
        expect:
          - { value: '1 counts 1 AVRO "int"' }
          - { value: '1 counts 1 AVRO "int"' }
          - { value: '2 counts 2 AVRO "long"' }
          - { value: '2 counts 2 AVRO "long"' }
          - { value: '1 counts 1 AVRO "int"' }
        rejected: [there is no such schema]

  - name: a registration is refused with the reason
    steps:
      - send:
          - { value: 'register counts avro "int"' }
          - { value: 'register counts AVRO "string"' }
          - { value: 'register counts XML <a/>' }
          - { value: id 2 }
        expect: [{ value: '1 counts 1 AVRO "int"' }]
        rejected: [incompatible, the format must be, there is no such schema]

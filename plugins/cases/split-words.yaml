tests:
  - name: splits plain text and JSON strings
    deployment:
      config: { stop_words: "the, a" }
    steps:
      - send:
          - { value: "The cat, a CAT!", time: 5 }
          - { value: '"two\nlines"' }
          - { value_hex: ff }
        expect: [{ key: cat, value: "1", time: 5 }, { key: cat }, { key: two }, { key: lines }]
        rejected: [the value is not UTF-8]

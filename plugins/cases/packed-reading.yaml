tests:
  - name: packs a reading into 10 bytes
    steps:
      - send:
          - value: { sensor: 7, degrees: 21.5 }
          - value: { sensor: 65535, degrees: -3 }
        expect:
          - value_hex: "00074035800000000000"
          - value_hex: "ffffc008000000000000"

  - name: unpacks a reading
    steps:
      - decode:
          - value_hex: "00074035800000000000"
          - value_hex: "0007"
        expect:
          - value: { sensor: 7, degrees: 21.5 }
        rejected: [expected 10 bytes]

  - name: refuses other values
    steps:
      - send:
          - value: { sensor: 65536, degrees: 1 }
          - value: { sensor: 7 }
          - value: warm
        rejected:
          - expected a sensor from 0 to 65535 and degrees
          - expected a sensor from 0 to 65535 and degrees
          - expected a sensor from 0 to 65535 and degrees

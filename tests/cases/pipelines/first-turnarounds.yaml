# Each flight meets the latest arrival at its airport. The module keeps the first of each key for longer than the data spans.
pipelines:
  first-turnarounds:
    from: flights
    allow: [unmatched] # Some flights leave an airport at which nothing has landed.
    steps:
      - join:
          topic: arrivals
          key: value.airport
          time: value.at
          type: stream-table
          kind: inner
          as: inbound
      - key: [value.inbound.origin, value.origin]
      - wasm:
          name: first-of-key
          module: ../../../target/plugins/deduplicate.wasm
          config: { within_ms: 500000000000 }
      - map:
          landed: value.inbound.at
          left: value.date
          to: value.destination
    to: first-turnarounds

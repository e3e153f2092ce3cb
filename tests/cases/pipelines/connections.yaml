# The two topics have different partition counts, and arrivals have no key.
pipelines:
  connections:
    from: flights
    allow: [unmatched] # Some flights leave an airport at which nothing has landed.
    steps:
      - join:
          topic: arrivals
          key: value.airport
          time: value.at
          type: stream-stream
          kind: left
          before: 3h
          after: 10m
          grace: 1h
          as: feeder
      - map:
          date: value.date
          to: value.destination
          feeder: 'value.feeder == null ? null : value.feeder.origin'
    to: connections

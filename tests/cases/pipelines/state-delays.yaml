# Flights are written in the order of their schedule, so their actual departures are hours out of order.
pipelines:
  state-delays:
    from: flights
    time: timestamp_ms + value.delay * 60000
    steps:
      - lookup: { topic: airports, key: value.destination, as: airport }
      - filter: value.airport != null
      - key: 'value.airport.state in ["CA", "TX", "IL"] ? value.airport.state : "other"'
      - aggregate:
          window: { type: hopping, size: 56d, advance: 14d, grace: 12h }
          emit: final
          fields:
            start: window.start
            flights: count()
            routes: count_distinct(value.origin + value.destination)
            minutes: count_distinct(value.date)
            median: percentile(value.distance, 0.5)
            p99: percentile(value.delay, 0.99)
            p10: percentile(value.delay, 0.1)
    to: state-delays

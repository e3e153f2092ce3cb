pipelines:
  busy-spells:
    from: flights
    steps:
      - key: value.destination
      - aggregate:
          window: { type: session, gap: 12h }
          emit: final
          fields:
            flights: count()
            first_from: first(value.origin)
            last_from: last(value.origin)
      - filter: value.flights > 1
      - set:
          began: window.start
          ended: window.end
      - lookup: { topic: airports, key: key, as: airport }
      - set:
          city: 'value.airport == null ? "unknown" : value.airport.city'
      - remove: [airport]
    to: busy-spells

# `dedupe` keeps the key, so the running total counts by origin.
pipelines:
  fresh-routes:
    from: flights
    steps:
      - dedupe:
          by: value.destination
          within: 30h
      - route:
          - when: value.distance > 1000
            to: fresh-long-routes
      - aggregate:
          window: { type: global }
          fields:
            flights: count()
    to: fresh-routes

# Two steps with state. In London, 25 March 2001 has 23 hours.
pipelines:
  traffic:
    from: flights
    steps:
      - explode: '[value.origin, value.destination]'
      - key: value
      - aggregate:
          name: days
          window: { type: calendar, unit: day, time_zone: Europe/London }
          emit: final
          fields:
            movements: count()
      - map: [window.start, value.movements]
      - key: key
      - aggregate:
          name: months
          window: { type: calendar, unit: month, time_zone: Europe/London }
          emit: interval
          emit_interval: 200ms
          module: window-aggregates
          config: { aggregate: list }
    to: traffic

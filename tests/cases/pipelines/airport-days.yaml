# The records keep their key, so this is one processor without a repartition topic.
pipelines:
  airport-days:
    from: flights
    steps:
      - filter: value.distance >= 200
      - aggregate:
          window: { type: tumbling, size: 2d }
          emit: final
          fields:
            start: window.start
            end: window.end
            flights: count()
            delayed: count(value.delay > 15)
            miles: sum(value.distance)
            best: min(value.delay)
            worst: max(value.delay)
            spread: max(value.delay) - min(value.delay)
            average: avg(value.delay)
            when_delayed: 'avg(value.delay > 15 ? value.delay : null)'
            first_to: first(value.destination)
            last_to: last(value.destination)
    to: airport-days

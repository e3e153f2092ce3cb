topics:
  hourly: { partitions: 2 }
pipelines:
  hourly:
    from: sales
    time: value.at
    idle_after: 1d
    late_topic: late-sales
    max_future: none
    allow: [late]
    steps:
      - key: value.user
      - aggregate:
          window: { type: tumbling, size: 1h, grace: 10m }
          emit: final
          fields:
            amount: sum(value.amount)
            sales: count()
            kettles: count(value.sku == "kettle")
            lightest: min(value.weight)
            latest: max(value.at)
            tenfold_average: math.floor(avg(value.weight * 10))
            median: math.round(percentile(value.weight, 0.5), 0)
            orders: count_distinct(value.order)
            first_order: first(value.order)
            last_order: last(value.order)
            start_ms: unixTime(window.start, "ms")
    to: hourly

  # It waits for the tasks of `hourly`.
  downstream:
    from: hourly
    steps:
      - key: '"all"'
      - aggregate:
          window: { type: tumbling, size: 2h }
          emit: final
          fields: { amount: sum(value.amount) }
    to: downstream

  rolled-up:
    from: sales
    allow: [late]
    steps:
      - aggregate:
          name: by-shop
          window: { type: tumbling, size: 30m, grace: 10m }
          emit: final
          fields: { amount: sum(value.amount) }
      - key: '"all"'
      - aggregate:
          name: of-all-shops
          window: { type: tumbling, size: 2h }
          emit: final
          fields: { amount: sum(value.amount) }
    to: rolled-up

  hopping:
    from: sales
    time: value.due
    allow: [late]
    steps:
      - aggregate:
          window: { type: hopping, size: 1h, advance: 30m, grace: 10m }
          fields: { amount: sum(value.amount) }
    to: hopping

  sliding:
    from: sales
    allow: [late]
    steps:
      - key: value.user
      - aggregate:
          window: { type: sliding, size: 1h, grace: 10m }
          emit: final
          fields: { amount: sum(value.amount) }
    to: sliding

  sessions:
    from: sales
    allow: [late]
    steps:
      - key: value.user
      - aggregate:
          window: { type: session, gap: 20m, grace: 30m }
          emit: final
          fields: { amount: sum(value.amount) }
    to: sessions

  daily:
    from: sales
    allow: [late]
    steps:
      - aggregate:
          window: { type: calendar, unit: day, time_zone: Europe/Berlin, grace: 30m }
          emit: interval
          emit_interval: 1d
          fields: { amount: sum(value.amount) }
    to: daily

  totals:
    from: sales
    steps:
      - key: value.user
      - aggregate:
          window: { type: global }
          fields: { amount: sum(value.amount) }
    to: totals

  # Above 1,024 values, the state of count_distinct is a sketch.
  thousands:
    from: crowds
    steps:
      - explode: value.visitors
      - aggregate:
          window: { type: tumbling, size: 1h }
          emit: final
          fields:
            thousands: math.round(count_distinct(value) / 1000, 0)
    to: thousands

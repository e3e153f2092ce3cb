# A target is set each January, and deleted by a tombstone each July.
pipelines:
  price-targets:
    from: stocks
    time: parseTime(value.date, "%b %d %Y")
    steps:
      - join:
          topic: targets
          time: timestamp
          type: table-table
          kind: outer
          as: target
      - map:
          date: value.?date.orValue(null)
          price: value.?price.orValue(null)
          target: 'value.target == null ? null : value.target.price'
    to: price-targets

# All prices of a month have the same time, so `first` and `last` must break ties between partitions.
pipelines:
  price-bands:
    from: stocks
    time: parseTime(value.date, "%b %d %Y")
    steps:
      - key:
          dear: value.price >= 50
      - aggregate:
          window: { type: sliding, size: 100d }
          emit: final
          fields:
            start_ms: unixTime(window.start, "ms")
            prices: count()
            total: sum(value.price)
            lowest: min(value.price)
            symbols: count_distinct(value.symbol)
            opening: first(value.symbol)
            closing: last(value.symbol)
    to: price-bands

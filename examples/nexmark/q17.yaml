# Auction statistics: the number of bids and their prices, for each auction and day.
pipelines:
  q17:
    from: bids
    time: value.ts
    steps:
      - set:
          day: formatTime(timestamp, "%Y-%m-%d")
          band: 'value.price < 10000 ? "low" : value.price < 1000000 ? "middle" : "high"'
      - key: [value.auction, value.day]
      - aggregate:
          window: { type: global }
          fields:
            auction: key_json[0]
            day: key_json[1]
            bids: count()
            low_bids: count(value.band == "low")
            middle_bids: count(value.band == "middle")
            high_bids: count(value.band == "high")
            lowest: min(value.price)
            highest: max(value.price)
            average: avg(value.price)
            total: sum(value.price)
    to: q17

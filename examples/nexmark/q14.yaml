# Calculation: the bids in a range of euro prices, with their time of day and the number of times that `extra` has a c.
pipelines:
  q14:
    from: bids
    time: value.ts
    steps:
      - set:
          price: value.price * 0.908
          hour: timestamp.getHours()
      - filter: value.price > 1000000 && value.price < 50000000
      - map:
          auction: value.auction
          bidder: value.bidder
          price: value.price
          time_of_day: 'value.hour >= 8 && value.hour <= 18 ? "day" : value.hour <= 6 || value.hour >= 20 ? "night" : "other"'
          ts: value.ts
          extra: value.extra
          c_count: size(value.extra.split("c")) - 1
    to: q14

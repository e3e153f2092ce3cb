# Average selling price by seller: the mean of the last ten winning bids of each seller.
pipelines:
  q6:
    from: bids
    time: value.ts
    allow: [unmatched] # A bid that comes before its auction does not count.
    steps:
      - key: value.auction
      - join: { topic: auctions, time: value.ts, type: stream-table, history: 1m, grace: 4s, as: lot }
      - filter: value.ts >= value.lot.ts && value.ts <= value.lot.expires
      - aggregate:
          name: winner
          window: { type: global }
          fields:
            bid: top(1, [value.price, -value.ts], value)[0]
      - table: {}
      - key: value.bid.lot.seller
      - aggregate:
          name: seller
          window: { type: global }
          fields:
            prices: top(10, [value.bid.ts, value.bid.auction], value.bid.price)
      - map:
          seller: int(key)
          average: value.prices.sum() / size(value.prices)
    to: q6

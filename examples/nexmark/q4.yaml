# Average price for a category: the mean of the winning bids of its auctions.
# A higher bid replaces the auction's row in the table, so each auction counts once.
pipelines:
  q4:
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
            category: max(value.lot.category)
            price: max(value.price)
      - table: {}
      - key: value.category
      - aggregate:
          name: category
          window: { type: global }
          fields:
            average: avg(value.price)
    to: q4

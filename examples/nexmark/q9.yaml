# Winning bids: each auction with its highest bid. Of equal bids, the earlier one wins.
pipelines:
  q9:
    from: bids
    time: value.ts
    allow: [unmatched] # A bid that comes before its auction does not count.
    steps:
      - key: value.auction
      - join: { topic: auctions, time: value.ts, type: stream-table, history: 1m, grace: 4s, as: lot }
      - filter: value.ts >= value.lot.ts && value.ts <= value.lot.expires
      - aggregate:
          window: { type: global }
          fields:
            bid: top(1, [value.price, -value.ts], value)[0]
      - map: >
          value.bid.lot.with({
            "bidder": value.bid.bidder, "price": value.bid.price, "bid_ts": value.bid.ts, "bid_extra": value.bid.extra
          })
    to: q9

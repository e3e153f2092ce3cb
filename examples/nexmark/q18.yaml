# Last bid: the latest bid of each bidder on each auction.
pipelines:
  q18:
    from: bids
    time: value.ts
    steps:
      - key: [value.bidder, value.auction]
      - aggregate:
          window: { type: global }
          fields:
            bid: top(1, value.ts, value)[0]
      - map: value.bid
    to: q18

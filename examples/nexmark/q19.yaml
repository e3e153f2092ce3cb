# Top ten prices: the ten highest bids of each auction, with their ranks. Of equal bids, the earlier one comes first.
pipelines:
  q19:
    from: bids
    time: value.ts
    steps:
      - key: value.auction
      - aggregate:
          window: { type: global }
          fields:
            best: top(10, [value.price, -value.ts], value)
      - map: 'value.best.transformList(index, bid, bid.with({"rank": index + 1}))'
    to: q19

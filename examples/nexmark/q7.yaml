# Highest bid: the bids with the highest price of each ten seconds.
pipelines:
  q7:
    from: bids
    time: value.ts
    steps:
      - remove: [channel, url]
      - key: '"all"'
      - aggregate:
          window: { type: tumbling, size: 10s, grace: 4s }
          emit: final
          fields:
            bids: top(1, value.price, value, "ties")
      - explode: value.bids
    to: q7

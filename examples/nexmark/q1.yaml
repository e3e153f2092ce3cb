# Currency conversion: every bid, with its price in euros.
pipelines:
  q1:
    from: bids
    steps:
      - remove: [channel, url]
      - set:
          price: value.price * 0.908
    to: q1

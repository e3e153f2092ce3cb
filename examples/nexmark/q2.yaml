# Selection: the bids on every 123rd auction.
pipelines:
  q2:
    from: bids
    steps:
      - filter: value.auction % 123 == 0
      - map: { auction: value.auction, price: value.price }
    to: q2

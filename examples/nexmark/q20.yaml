# Expand bid with auction: each bid in category 10, with its auction.
# A join of tables has no time limit, and also finds an auction that appears after the bid. A bid's position is its id.
pipelines:
  q20:
    from: bids
    steps:
      - key: [partition, offset]
      - table: {}
      - join: { topic: auctions, on: value.auction, as: lot }
      - filter: value.lot.category == 10
    to: q20

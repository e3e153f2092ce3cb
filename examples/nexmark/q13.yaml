# Side input join: each bid with the label of its auction, from a table that does not change.
pipelines:
  q13:
    from: bids
    allow: [unmatched] # Some auctions have no label.
    steps:
      - lookup: { topic: labels, key: value.auction % 10000, as: label }
      - filter: value.label != null
      - remove: [channel, url, extra]
      - set:
          label: value.label.text
    to: q13

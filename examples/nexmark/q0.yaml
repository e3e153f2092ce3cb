# Pass through: every bid, without its channel and URL.
pipelines:
  q0:
    from: bids
    steps:
      - remove: [channel, url]
    to: q0

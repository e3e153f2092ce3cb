# User sessions: the number of bids in each session of a bidder. A session ends ten seconds after its last bid.
pipelines:
  q11:
    from: bids
    time: value.ts
    steps:
      - key: value.bidder
      - aggregate:
          window: { type: session, gap: 10s, grace: 4s }
          emit: final
          fields:
            bidder: int(key)
            bids: count()
            start: unixTime(window.start, "ms")
            end: unixTime(window.end + duration("10s"), "ms")
    to: q11

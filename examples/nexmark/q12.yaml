# Processing time windows: the number of bids of each bidder that arrive within ten seconds.
# Without `time`, windows go by the record's timestamp, so a replay gives the same results.
pipelines:
  q12:
    from: bids
    steps:
      - key: value.bidder
      - aggregate:
          window: { type: tumbling, size: 10s }
          emit: final
          fields:
            bidder: int(key)
            bids: count()
            start: unixTime(window.start, "ms")
            end: unixTime(window.end, "ms")
    to: q12

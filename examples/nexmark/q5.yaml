# Hot items: the auctions with the most bids in the last ten seconds, every two seconds.
# All counts of a window have its last millisecond as their time, so they meet in one window of the second aggregate.
pipelines:
  q5:
    from: bids
    time: value.ts
    steps:
      - key: value.auction
      - aggregate:
          name: counts
          window: { type: hopping, size: 10s, advance: 2s, grace: 4s }
          emit: final
          fields:
            auction: int(key)
            bids: count()
      - key: unixTime(window.end, "ms")
      - aggregate:
          name: hottest
          window: { type: tumbling, size: 2s }
          emit: final
          fields:
            auctions: top(1, value.bids, value, "ties")
      - explode: value.auctions
    to: q5

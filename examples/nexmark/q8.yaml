# Monitor new users: the persons who open an auction in the same ten-second window in which they register.
# The aggregate gives one result for a person with several auctions.
pipelines:
  q8:
    from: persons
    time: value.ts
    allow: [unmatched] # Most persons open no auction at once.
    steps:
      - join: { topic: auctions, key: value.seller, time: value.ts, type: stream-stream, before: 10s, after: 10s, grace: 4s, as: lot }
      - filter: math.floor(value.ts / 10000) == math.floor(value.lot.ts / 10000)
      - aggregate:
          window: { type: tumbling, size: 10s, grace: 4s }
          emit: final
          fields:
            id: int(key)
            name: first(value.name)
            start: unixTime(window.start, "ms")
    to: q8

# Add channel id: four channels have fixed ids, and the others may have one in the URL. Bids without an id are dropped.
pipelines:
  q21:
    from: bids
    steps:
      - set:
          channel_id: >
            {"apple": "0", "google": "1", "facebook": "2", "baidu": "3"}[?value.channel.lower()]
              .orValue(regex.extract(value.url, "(?:^|&)channel_id=([^&]*)"))
      - filter: value.channel_id != null
      - remove: [url, ts, extra]
    to: q21

# URL directories: each bid with the first three directories of its URL.
pipelines:
  q22:
    from: bids
    steps:
      - set:
          dir1: value.url.split("/")[3]
          dir2: value.url.split("/")[4]
          dir3: value.url.split("/")[5]
      - remove: [url, ts, extra]
    to: q22

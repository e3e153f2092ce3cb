-- latest results: q19
WITH ranked AS (
  SELECT *, row_number() OVER (PARTITION BY auction ORDER BY price DESC, ts, json) AS rank FROM bids
)
SELECT auction::TEXT AS key, to_json(list(struct_pack(auction, bidder, price, channel, url, ts, extra, rank) ORDER BY rank)) AS value
FROM ranked WHERE rank <= 10 GROUP BY auction;

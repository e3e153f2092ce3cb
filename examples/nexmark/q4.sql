-- latest results: q4
WITH winners AS (
  SELECT id, category, max(price) AS price
  FROM auctions JOIN bids ON auction = id AND bids.ts >= auctions.ts AND bids.ts <= expires
  GROUP BY ALL
)
SELECT category::TEXT AS key, rounded(avg(price)) AS average FROM winners GROUP BY category;

-- latest results: q6
WITH winners AS (
  SELECT seller, auction, price, bids.ts
  FROM auctions JOIN bids ON auction = id AND bids.ts >= auctions.ts AND bids.ts <= expires
  QUALIFY row_number() OVER (PARTITION BY id ORDER BY price DESC, bids.ts) = 1
), last_ten AS (
  SELECT * FROM winners QUALIFY row_number() OVER (PARTITION BY seller ORDER BY ts DESC, auction DESC) <= 10
)
SELECT seller::TEXT AS key, seller, rounded(avg(price)) AS average FROM last_ten GROUP BY seller;

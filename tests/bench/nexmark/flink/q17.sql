-- Auction statistics.
CREATE TABLE bids (auction BIGINT, price BIGINT, ts BIGINT) WITH ($bids);
CREATE TABLE results (
  auction BIGINT, `day` DATE, bids BIGINT, low_bids BIGINT, middle_bids BIGINT, high_bids BIGINT, lowest BIGINT, highest BIGINT,
  average DOUBLE, total BIGINT, PRIMARY KEY (auction, `day`) NOT ENFORCED
) WITH ($upsert);

CREATE VIEW banded AS
SELECT *, CAST(TO_TIMESTAMP_LTZ(ts, 3) AS DATE) AS bid_day,
  price < 10000 AS is_low, price >= 10000 AND price < 1000000 AS is_middle, price >= 1000000 AS is_high
FROM bids;

INSERT INTO results
SELECT auction, bid_day,
  COUNT(*),
  COUNT(*) FILTER (WHERE is_low),
  COUNT(*) FILTER (WHERE is_middle),
  COUNT(*) FILTER (WHERE is_high),
  MIN(price), MAX(price), CAST(SUM(price) AS DOUBLE) / COUNT(*), SUM(price)
FROM banded GROUP BY auction, bid_day;

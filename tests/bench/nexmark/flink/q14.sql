-- Calculation.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE results (
  auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), time_of_day STRING, ts BIGINT, extra STRING, c_count INT
) WITH ($append);

INSERT INTO results
SELECT auction, bidder, euros,
  CASE WHEN bid_hour BETWEEN 8 AND 18 THEN 'day' WHEN bid_hour <= 6 OR bid_hour >= 20 THEN 'night' ELSE 'other' END,
  ts, extra, CHAR_LENGTH(extra) - CHAR_LENGTH(REPLACE(extra, 'c', ''))
FROM (SELECT *, price * 0.908 AS euros, MOD(ts / 3600000, 24) AS bid_hour FROM bids)
WHERE euros > 1000000 AND euros < 50000000;

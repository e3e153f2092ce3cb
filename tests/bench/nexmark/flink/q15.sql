-- Bidding statistics.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT) WITH ($bids);
CREATE TABLE results (
  `day` DATE, bids BIGINT, low_bids BIGINT, middle_bids BIGINT, high_bids BIGINT, bidders BIGINT, low_bidders BIGINT,
  middle_bidders BIGINT, high_bidders BIGINT, auctions BIGINT, low_auctions BIGINT, middle_auctions BIGINT,
  high_auctions BIGINT, PRIMARY KEY (`day`) NOT ENFORCED
) WITH ($upsert);

CREATE VIEW banded AS
SELECT *, CAST(TO_TIMESTAMP_LTZ(ts, 3) AS DATE) AS bid_day,
  price < 10000 AS is_low, price >= 10000 AND price < 1000000 AS is_middle, price >= 1000000 AS is_high
FROM bids;

INSERT INTO results
SELECT bid_day,
  COUNT(*),
  COUNT(*) FILTER (WHERE is_low),
  COUNT(*) FILTER (WHERE is_middle),
  COUNT(*) FILTER (WHERE is_high),
  COUNT(DISTINCT bidder),
  COUNT(DISTINCT bidder) FILTER (WHERE is_low),
  COUNT(DISTINCT bidder) FILTER (WHERE is_middle),
  COUNT(DISTINCT bidder) FILTER (WHERE is_high),
  COUNT(DISTINCT auction),
  COUNT(DISTINCT auction) FILTER (WHERE is_low),
  COUNT(DISTINCT auction) FILTER (WHERE is_middle),
  COUNT(DISTINCT auction) FILTER (WHERE is_high)
FROM banded GROUP BY bid_day;

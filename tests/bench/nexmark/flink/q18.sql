-- Last bid. The last sort keys break ties as the bids' JSON texts do.
-- A deduplication takes only the time as its sort key, and would keep any of the tied bids. So this is a Top-1.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE results (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING, PRIMARY KEY (bidder,
  auction) NOT ENFORCED
) WITH ($upsert);

INSERT INTO results
SELECT auction, bidder, price, channel, url, ts, extra FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY ts DESC, CAST(price AS STRING), channel, url, extra) AS place
  FROM bids
) WHERE place = 1;

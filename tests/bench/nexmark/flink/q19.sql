-- Top ten prices, as a row for each rank. The last sort keys break ties as the bids' JSON texts do.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE results (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING, `rank` BIGINT,
  PRIMARY KEY (auction, `rank`) NOT ENFORCED
) WITH ($upsert);

INSERT INTO results
SELECT auction, bidder, price, channel, url, ts, extra, place FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, ts, CAST(bidder AS STRING), channel, url, extra) AS place
  FROM bids
) WHERE place <= 10;

-- Winning bids. The last sort keys break ties as the bids' JSON texts do.
CREATE TABLE bids (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE auctions (
  id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, ts BIGINT, expires BIGINT, seller BIGINT,
  category INT, extra STRING,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($auctions);
CREATE TABLE results (
  id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, ts BIGINT, expires BIGINT, seller BIGINT,
  category INT, extra STRING, bidder BIGINT, price BIGINT, bid_ts BIGINT, bid_extra STRING, PRIMARY KEY (id) NOT ENFORCED
) WITH ($upsert);

-- A versioned view. A join with it keeps a bid only until the watermark passes it.
CREATE VIEW lots AS
SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY event_time DESC) AS version FROM auctions) WHERE version = 1;

INSERT INTO results
SELECT id, item, description, initial_bid, reserve, ts, expires, seller, category, extra, bidder, price, bid_ts, bid_extra FROM (
  SELECT id, item, description, initial_bid, reserve, lots.ts, expires, seller, category, lots.extra,
    bidder, price, bids.ts AS bid_ts, bids.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY id ORDER BY price DESC, bids.ts, CAST(bidder AS STRING), channel, url, bids.extra) AS place
  FROM bids JOIN lots FOR SYSTEM_TIME AS OF bids.event_time ON auction = id
  WHERE bids.ts <= expires
) WHERE place = 1;

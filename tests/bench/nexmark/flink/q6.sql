-- Average selling price by seller.
CREATE TABLE bids (
  auction BIGINT, price BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE auctions (
  id BIGINT, seller BIGINT, ts BIGINT, expires BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($auctions);
CREATE TABLE results (seller BIGINT, average DOUBLE, PRIMARY KEY (seller) NOT ENFORCED) WITH ($upsert);

-- A versioned view. A join with it keeps a bid only until the watermark passes it.
CREATE VIEW lots AS
SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY event_time DESC) AS version FROM auctions) WHERE version = 1;

CREATE VIEW winners AS
SELECT seller, auction, price, ts FROM (
  SELECT seller, auction, price, bids.ts, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, bids.ts) AS place
  FROM bids JOIN lots FOR SYSTEM_TIME AS OF bids.event_time ON auction = id
  WHERE bids.ts <= expires
) WHERE place = 1;

INSERT INTO results
SELECT seller, AVG(CAST(price AS DOUBLE))
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY seller ORDER BY ts DESC, auction DESC) AS place FROM winners)
WHERE place <= 10 GROUP BY seller;

-- Average price for a category.
CREATE TABLE bids (
  auction BIGINT, price BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE auctions (
  id BIGINT, category INT, ts BIGINT, expires BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($auctions);
CREATE TABLE results (
  category INT, average DOUBLE, PRIMARY KEY (category) NOT ENFORCED
) WITH ($upsert, 'value.fields-include' = 'EXCEPT_KEY');

-- A versioned view. A join with it keeps a bid only until the watermark passes it.
CREATE VIEW lots AS
SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY event_time DESC) AS version FROM auctions) WHERE version = 1;

INSERT INTO results
SELECT category, AVG(CAST(price AS DOUBLE)) FROM (
  SELECT category, MAX(price) AS price
  FROM bids JOIN lots FOR SYSTEM_TIME AS OF bids.event_time ON auction = id
  WHERE bids.ts <= expires
  GROUP BY auction, category
) GROUP BY category;

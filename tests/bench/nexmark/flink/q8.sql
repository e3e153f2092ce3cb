-- Monitor new users.
CREATE TABLE persons (
  id BIGINT, name STRING, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($persons);
CREATE TABLE auctions (
  seller BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($auctions);
CREATE TABLE results (id BIGINT, name STRING, `start` BIGINT) WITH ($append, 'key.format' = 'json', 'key.fields' = 'id');

INSERT INTO results
SELECT id, name, ts / 10000 * 10000
FROM (SELECT * FROM TABLE(TUMBLE(TABLE persons, DESCRIPTOR(event_time), INTERVAL '10' SECOND))) AS joined
JOIN (
  SELECT window_start, window_end, seller FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(event_time), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end, seller
) AS sellers
ON joined.window_start = sellers.window_start AND joined.window_end = sellers.window_end AND id = seller;

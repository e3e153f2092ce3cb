-- User sessions.
CREATE TABLE bids (
  bidder BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE results (
  bidder BIGINT, bids BIGINT, `start` BIGINT, `end` BIGINT
) WITH ($append, 'key.format' = 'json', 'key.fields' = 'bidder');

INSERT INTO results
SELECT bidder, COUNT(*), MIN(ts), MAX(ts) + 10000
FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(event_time), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;

-- Highest bid. A window Top-N has no RANK, so a window join finds the ties.
CREATE TABLE bids (
  auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING) WITH ($append);

CREATE VIEW windowed AS SELECT * FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(event_time), INTERVAL '10' SECOND));

INSERT INTO results
SELECT auction, bidder, price, ts, extra
FROM windowed JOIN (SELECT window_start, window_end, MAX(price) AS highest FROM windowed GROUP BY window_start, window_end) AS tops
ON windowed.window_start = tops.window_start AND windowed.window_end = tops.window_end AND price = highest;

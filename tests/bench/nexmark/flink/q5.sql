-- Hot items. A window Top-N has no RANK, so a window join finds the ties. The planner computes `counts` once.
CREATE TABLE bids (
  auction BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH ($bids);
CREATE TABLE results (
  end_ms BIGINT, auction BIGINT, bids BIGINT
) WITH ($append, 'key.format' = 'json', 'key.fields' = 'end_ms', 'value.fields-include' = 'EXCEPT_KEY');

CREATE VIEW counts AS
SELECT window_start, window_end, auction, COUNT(*) AS bid_count
FROM TABLE(HOP(TABLE bids, DESCRIPTOR(event_time), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
GROUP BY window_start, window_end, auction;

INSERT INTO results
SELECT CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', counts.window_end) AS BIGINT) * 1000, auction, bid_count
FROM counts JOIN (SELECT window_start, window_end, MAX(bid_count) AS most FROM counts GROUP BY window_start, window_end) AS tops
ON counts.window_start = tops.window_start AND counts.window_end = tops.window_end AND bid_count = most;

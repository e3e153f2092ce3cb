-- Windows by the record's timestamp.
CREATE TABLE bids (
  bidder BIGINT,
  arrival TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', WATERMARK FOR arrival AS arrival - INTERVAL '1' SECOND
) WITH ($bids);
CREATE TABLE results (
  bidder BIGINT, bids BIGINT, `start` BIGINT, `end` BIGINT
) WITH ($append, 'key.format' = 'json', 'key.fields' = 'bidder');

INSERT INTO results
SELECT bidder, COUNT(*),
  CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', window_start) AS BIGINT) * 1000,
  CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', window_end) AS BIGINT) * 1000
FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(arrival), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;

-- results: q14
WITH converted AS (SELECT *, price * 0.908 AS euros, hour(epoch_ms(ts)) AS hour FROM bids)
SELECT auction, bidder, euros::TEXT::DOUBLE AS price,
  CASE WHEN hour IN (7, 19) THEN 'other' WHEN hour BETWEEN 8 AND 18 THEN 'day' ELSE 'night' END AS time_of_day,
  ts, extra, length(extra) - length(replace(extra, 'c', '')) AS c_count
FROM converted WHERE euros > 1000000 AND euros < 50000000;

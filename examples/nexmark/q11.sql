-- results: q11
WITH gaps AS (
  SELECT bidder, ts, ts - lag(ts, 1, 0) OVER (PARTITION BY bidder ORDER BY ts) AS gap FROM bids
), numbered AS (
  SELECT bidder, ts, count_if(gap > 10000) OVER (PARTITION BY bidder ORDER BY ts) AS session FROM gaps
)
SELECT bidder::TEXT AS key, bidder, count(*) AS bids, min(ts) AS start, max(ts) + 10000 AS "end"
FROM numbered GROUP BY bidder, session;

-- results: q5
WITH counts AS (
  SELECT (ts // 2000 + hop) * 2000 AS window_end, auction, count(*) AS bids
  FROM bids, generate_series(1, 5) AS hops(hop)
  GROUP BY ALL
)
SELECT window_end::TEXT AS key, auction, bids FROM counts
QUALIFY bids = max(bids) OVER (PARTITION BY window_end);

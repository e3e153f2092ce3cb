-- results: state-delays
WITH departed AS (
  SELECT iif(state IN ('CA', 'TX', 'IL'), state, 'other') AS key, time + delay * 60000 AS actual, flights.*
  FROM flights JOIN airports ON iata = destination WHERE time < closing_time()
), windowed AS (
  SELECT *, actual - actual % days(14) - column1 * days(14) AS start FROM departed, (VALUES (0), (1), (2), (3))
)
SELECT key, rfc3339(start) AS start, count(*) AS flights, sketched_count(count(DISTINCT origin || destination)) AS routes,
  sketched_count(count(DISTINCT date)) AS minutes, sketched_percentile(distance, 0.5) AS median,
  sketched_percentile(delay, 0.99) AS p99, sketched_percentile(delay, 0.1) AS p10
FROM windowed GROUP BY key, start;

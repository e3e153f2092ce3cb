-- latest results: traffic
WITH movements AS (
  SELECT origin AS key, time FROM flights UNION ALL SELECT destination, time FROM flights
), daily AS (
  SELECT key, local_time(time, 'Europe/London', '%Y-%m') AS month, local_midnight(time, 'Europe/London') AS start, count(*) AS size
  FROM movements WHERE time < closing_time() GROUP BY key, start
)
SELECT DISTINCT key, json_group_array(json_array(rfc3339(start), size)) OVER (
  PARTITION BY key, month ORDER BY start ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING
) AS value
FROM daily;

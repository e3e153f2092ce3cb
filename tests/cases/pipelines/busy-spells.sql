-- results: busy-spells
WITH marked AS (
  SELECT *, coalesce(time - lag(time) OVER (PARTITION BY destination ORDER BY position) > hours(12), 1) AS begins
  FROM flights WHERE time < closing_time()
), numbered AS (
  SELECT *, sum(begins) OVER (PARTITION BY destination ORDER BY position) AS session FROM marked
), sessions AS (
  SELECT destination AS key, count(*) AS size, min(position) AS earliest, max(position) AS latest
  FROM numbered GROUP BY destination, session HAVING size > 1
)
SELECT key, size AS flights, a.origin AS first_from, z.origin AS last_from, rfc3339(a.time) AS began, rfc3339(z.time) AS ended,
  coalesce(city, 'unknown') AS city
FROM sessions JOIN flights a ON a.position = earliest JOIN flights z ON z.position = latest LEFT JOIN airports ON iata = key;

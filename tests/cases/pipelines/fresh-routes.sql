-- A dropped flight does not extend the span, so each kept flight leads to the next.
CREATE TABLE kept AS
WITH RECURSIVE chain(position) AS (
  SELECT min(position) FROM flights GROUP BY destination
  UNION ALL
  SELECT (SELECT min(next.position) FROM flights next WHERE next.destination = this.destination AND next.time > this.time + hours(30))
  FROM chain JOIN flights this USING (position)
)
SELECT flights.* FROM chain JOIN flights USING (position);

-- results: fresh-long-routes
SELECT origin AS key, json AS value FROM kept WHERE distance > 1000;

-- results: fresh-routes
SELECT origin AS key, row_number() OVER (PARTITION BY origin) AS flights FROM kept WHERE distance <= 1000;

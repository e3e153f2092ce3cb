-- results: first-turnarounds
WITH joined AS (
  SELECT f.position, json_array(a.origin, f.origin) AS key, at, date, destination
  FROM flights f JOIN arrivals a ON a.position = (SELECT max(position) FROM arrivals WHERE airport = f.origin AND time <= f.time)
)
SELECT key, at AS landed, date AS "left", destination AS "to" FROM joined WHERE position IN (SELECT min(position) FROM joined GROUP BY key);

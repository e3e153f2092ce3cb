-- results: airport-days
WITH windowed AS (
  SELECT *, time - time % days(2) AS start FROM flights WHERE distance >= 200 AND time < closing_time()
), ordered AS (
  SELECT *, first_value(destination) OVER pane AS first_to, last_value(destination) OVER pane AS last_to
  FROM windowed
  WINDOW pane AS (PARTITION BY origin, start ORDER BY position ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING)
)
SELECT origin AS key, rfc3339(start) AS start, rfc3339(start + days(2)) AS "end", count(*) AS flights, sum(delay > 15) AS delayed,
  sum(distance) AS miles, min(delay) AS best, max(delay) AS worst, max(delay) - min(delay) AS spread,
  rounded(avg(delay)) AS average, rounded(avg(iif(delay > 15, delay, NULL))) AS when_delayed, first_to, last_to
FROM ordered GROUP BY origin, start;

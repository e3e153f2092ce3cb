-- results: connections
SELECT f.origin AS key, date, destination AS "to", a.origin AS feeder
FROM flights f LEFT JOIN arrivals a ON airport = f.origin AND a.time BETWEEN f.time - hours(3) AND f.time + 600000
WHERE a.time IS NOT NULL OR f.time < closing_time();

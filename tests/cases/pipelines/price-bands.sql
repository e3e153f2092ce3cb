-- results: price-bands
WITH prices AS (
  SELECT *, iif(price >= 50, '{"dear":true}', '{"dear":false}') AS key FROM stocks WHERE time < closing_time()
), starts AS (
  SELECT key, time - days(100) AS start FROM prices UNION SELECT key, time + 1 FROM prices
), windows AS (
  -- A sum of whole cents is exact.
  SELECT key, start, count(*) AS size, sum(round(price * 100)) / 100 AS total, min(price) AS lowest,
    count(DISTINCT symbol) AS symbols, min(position) AS earliest, max(position) AS latest
  FROM starts JOIN prices USING (key) WHERE time BETWEEN start AND start + days(100) GROUP BY key, start
)
SELECT key, start AS start_ms, size AS prices, total, lowest, symbols, a.symbol AS opening, z.symbol AS closing
FROM windows JOIN stocks a ON a.position = earliest JOIN stocks z ON z.position = latest;

-- results: price-targets
WITH changes AS (
  -- In a tie, the right side comes first: a price sees the target of its own month, and a target sees the price before.
  SELECT symbol, time AS price_until, time AS target_until FROM stocks
  UNION ALL
  SELECT symbol, time - 1, time FROM targets
)
SELECT c.symbol AS key, date, s.price, t.price AS target
FROM changes c
LEFT JOIN stocks s ON s.position = (SELECT max(position) FROM stocks WHERE symbol = c.symbol AND time <= price_until)
LEFT JOIN targets t ON t.position = (SELECT max(position) FROM targets WHERE symbol = c.symbol AND time <= target_until);

-- latest results: q17
WITH banded AS (
  SELECT *, epoch_ms(ts)::DATE::TEXT AS day, price < 10000 AS is_low, price BETWEEN 10000 AND 999999 AS is_middle, price > 999999 AS is_high
  FROM bids
)
SELECT json_array(auction, day)::TEXT AS key, auction, day,
  count(*) AS bids,
  count_if(is_low) AS low_bids,
  count_if(is_middle) AS middle_bids,
  count_if(is_high) AS high_bids,
  min(price) AS lowest, max(price) AS highest, rounded(avg(price)) AS average, sum(price) AS total
FROM banded GROUP BY auction, day;

-- latest results: q16
WITH banded AS (
  SELECT *, epoch_ms(ts)::DATE::TEXT AS day, price < 10000 AS is_low, price BETWEEN 10000 AND 999999 AS is_middle, price > 999999 AS is_high
  FROM bids
)
SELECT json_array(channel, day)::TEXT AS key, channel, day, strftime(epoch_ms(max(ts)), '%H:%M') AS minute,
  count(*) AS bids,
  count_if(is_low) AS low_bids,
  count_if(is_middle) AS middle_bids,
  count_if(is_high) AS high_bids,
  count(DISTINCT bidder) AS bidders,
  count(DISTINCT bidder) FILTER (is_low) AS low_bidders,
  count(DISTINCT bidder) FILTER (is_middle) AS middle_bidders,
  count(DISTINCT bidder) FILTER (is_high) AS high_bidders,
  count(DISTINCT auction) AS auctions,
  count(DISTINCT auction) FILTER (is_low) AS low_auctions,
  count(DISTINCT auction) FILTER (is_middle) AS middle_auctions,
  count(DISTINCT auction) FILTER (is_high) AS high_auctions
FROM banded GROUP BY channel, day;

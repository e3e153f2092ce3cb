-- results: q21
SELECT auction, bidder, price, channel,
  coalesce(
    (list_position(['apple', 'google', 'facebook', 'baidu'], lower(channel)) - 1)::TEXT,
    [part[12:] FOR part IN string_split(url, '&') IF starts_with(part, 'channel_id=')][1]
  ) AS channel_id
FROM bids WHERE channel_id IS NOT NULL;

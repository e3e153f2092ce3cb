-- latest results: q18
SELECT json_array(bidder, auction)::TEXT AS key, json AS value FROM bids
QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY ts DESC, json) = 1;

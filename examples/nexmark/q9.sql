-- latest results: q9
SELECT id::TEXT AS key, auctions.* EXCLUDE (arrival, json), bidder, price, bids.ts AS bid_ts, bids.extra AS bid_extra
FROM auctions JOIN bids ON auction = id AND bids.ts >= auctions.ts AND bids.ts <= expires
QUALIFY row_number() OVER (PARTITION BY id ORDER BY price DESC, bids.ts, bids.json) = 1;

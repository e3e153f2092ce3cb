-- results: q20
SELECT auction, bidder, price, channel, url, bids.ts, bids.extra,
  struct_pack(id, item, description, initial_bid, reserve, ts := auctions.ts, expires, seller, category, extra := auctions.extra) AS lot
FROM auctions JOIN bids ON auction = id
WHERE category = 10;

-- Expand bid with auction. An auction may come any time after its bid, so this is a regular join.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE auctions (
  id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, ts BIGINT, expires BIGINT, seller BIGINT,
  category INT, extra STRING
) WITH ($auctions);
CREATE TABLE results (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING,
  lot ROW<
    id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, ts BIGINT, expires BIGINT, seller BIGINT,
    category INT, extra STRING
  >
) WITH ($append);

INSERT INTO results
SELECT auction, bidder, price, channel, url, bids.ts, bids.extra,
  ROW(id, item, description, initial_bid, reserve, auctions.ts, expires, seller, category, auctions.extra)
FROM bids JOIN auctions ON auction = id
WHERE category = 10;

-- results: q13
SELECT auction, bidder, price, ts, text AS label FROM bids JOIN labels ON labels.key::BIGINT = auction % 10000;

-- results: q1
SELECT auction, bidder, (price * 0.908)::TEXT::DOUBLE AS price, ts, extra FROM bids;

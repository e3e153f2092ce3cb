-- results: q0
SELECT auction, bidder, price, ts, extra FROM bids;

-- results: q7
SELECT auction, bidder, price, ts, extra FROM bids
QUALIFY price = max(price) OVER (PARTITION BY ts // 10000);

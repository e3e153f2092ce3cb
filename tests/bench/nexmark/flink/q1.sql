-- Currency conversion.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE results (auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), ts BIGINT, extra STRING) WITH ($append);

INSERT INTO results SELECT auction, bidder, price * 0.908, ts, extra FROM bids;

-- Pass through.
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING) WITH ($bids);
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, extra STRING) WITH ($append);

INSERT INTO results SELECT * FROM bids;

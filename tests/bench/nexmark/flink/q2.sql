-- Selection.
CREATE TABLE bids (auction BIGINT, price BIGINT) WITH ($bids);
CREATE TABLE results (auction BIGINT, price BIGINT) WITH ($append);

INSERT INTO results SELECT * FROM bids WHERE MOD(auction, 123) = 0;

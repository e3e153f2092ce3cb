-- Side input join. The Kafka connector has no lookups, and a regular join would keep every bid. So this is a temporal join.
CREATE TABLE bids (
  auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT,
  arrival TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', WATERMARK FOR arrival AS arrival - INTERVAL '1' SECOND
) WITH ($bids);
CREATE TABLE labels (
  id STRING, text STRING,
  arrival TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', WATERMARK FOR arrival AS arrival - INTERVAL '1' SECOND
) WITH ($labels, 'key.format' = 'raw', 'key.fields' = 'id', 'value.fields-include' = 'EXCEPT_KEY');
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, ts BIGINT, label STRING) WITH ($append);

CREATE VIEW latest_labels AS
SELECT * FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY label_id ORDER BY arrival DESC) AS version
  FROM (SELECT CAST(id AS BIGINT) AS label_id, text, arrival FROM labels)
) WHERE version = 1;

INSERT INTO results
SELECT auction, bidder, price, ts, text
FROM (SELECT *, auction % CAST(10000 AS BIGINT) AS wanted_id FROM bids) AS keyed
JOIN latest_labels FOR SYSTEM_TIME AS OF keyed.arrival ON wanted_id = label_id;

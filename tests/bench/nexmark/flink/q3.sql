-- Local item suggestion.
CREATE TABLE persons (id BIGINT, name STRING, city STRING, state STRING) WITH ($persons);
CREATE TABLE auctions (id BIGINT, seller BIGINT, category INT) WITH ($auctions);
CREATE TABLE results (
  name STRING, city STRING, state STRING, auction BIGINT
) WITH ($append, 'key.format' = 'json', 'key.fields' = 'auction');

INSERT INTO results
SELECT name, city, state, auctions.id FROM auctions JOIN persons ON seller = persons.id
WHERE category = 10 AND state IN ('OR', 'ID', 'CA');

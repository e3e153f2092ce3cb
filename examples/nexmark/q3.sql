-- results: q3
SELECT auctions.id::TEXT AS key, name, city, state, auctions.id AS auction
FROM persons JOIN auctions ON seller = persons.id
WHERE state IN ('OR', 'ID', 'CA') AND category = 10;

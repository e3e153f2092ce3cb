-- results: q8
SELECT id::TEXT AS key, id, name, ts // 10000 * 10000 AS start FROM persons
WHERE EXISTS (FROM auctions WHERE seller = persons.id AND auctions.ts // 10000 = persons.ts // 10000);

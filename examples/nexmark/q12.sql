-- results: q12
SELECT bidder::TEXT AS key, bidder, count(*) AS bids, arrival // 10000 * 10000 AS start, start + 10000 AS "end"
FROM bids GROUP BY bidder, start;

CREATE VIEW far AS SELECT * FROM flights WHERE distance >= 150 AND destination NOT GLOB 'T*';
CREATE VIEW punctual AS
SELECT *, origin IN (SELECT iata FROM airports) AND destination IN (SELECT iata FROM airports) AS is_known FROM far WHERE delay <= 60;

-- results: labels-very-late
SELECT origin AS key, json AS value FROM far WHERE delay > 120;

-- results: labels-late
SELECT origin AS key, json AS value FROM far WHERE delay > 60 AND delay <= 120;

-- results: labels.source-dead-letter
SELECT origin AS key, json AS value FROM punctual WHERE NOT is_known;

-- results: labels
SELECT iata AS key, iata AS code,
  json_array(source, "partition") AS "source [json]",
  replace(trim(name), 'Intl', 'International') AS name,
  json_array(
    city || '/' || state, upper(substr(city, 1, instr(city || ' ', ' ') - 1)), lower(iata) || upper(city), substr(date, 12),
    substr(date, 1, 7), 'none'
  ) AS "texts [json]",
  json_array(
    regex_group(name, '-([A-Za-z]+)'), regex_replace(lower(city), '[^a-z]+', '-'), json_array(CAST(substr(date, 1, 4) AS INTEGER))
  ) AS "patterns [json]",
  json_array(
    name GLOB '*County*', iata GLOB '*X', iata GLOB '[A-M]*', FALSE, origin IN ('ORD', 'DFW') OR destination IN ('ORD', 'DFW'),
    max(origin, destination) < 'M', (origin < 'M') != (destination < 'M'), TRUE
  ) AS "checks [json]",
  (distance * 1609344 + 50000) / 100000 / 10.0 AS kilometers,
  rounded(delay / 60.0) AS hours,
  json_array(floor(latitude), ceil(longitude), abs(delay), distance / 10.0, distance, length(CAST(city AS BLOB))) AS "numbers [json]",
  rfc3339(time + delay * 60000) AS "left",
  local_time(time, 'America/New_York', '%a %d %b %H:%M') AS local,
  json_array(
    time / 1000, time - hours(9), 0 + strftime('%Y', rfc3339(time)), strftime('%m', rfc3339(time)) - 1, 0 + strftime('%d', rfc3339(time)),
    strftime('%d', rfc3339(time)) - 1, 0 + strftime('%w', rfc3339(time)), strftime('%j', rfc3339(time)) - 1,
    0 + local_time(time, 'Europe/London', '%H'), time / 60000 % 60, 1, 500
  ) AS "calendar [json]",
  json_array(base64(json_array(origin, delay)), city, sha256(origin || date)) AS "encoded [json]"
FROM punctual JOIN airports ON iata IN (origin, destination)
WHERE is_known AND (name GLOB '*International*' OR name GLOB '*Intl*' OR city GLOB '*International*');

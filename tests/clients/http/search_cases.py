"""Search, compared with a model that filters a list of the records written."""

import itertools
import json
import random
from urllib.parse import urlencode

from confluent_kafka import Producer

from tests.clients.http.api import KEEPS, Events, call, case, own_node, read, records, topic, values, write
from tests.clients.http.pipeline_api_cases import millstream
from tests.clients.http.plugin_files import upload
from tests.harness.server import wait_for

PARTITIONS, PAGES_MAX = 3, 5000
WORDS = ["plain"] * 20 + ["Needle", "NEEDLES", "Zoë", "a.c", "abc"]


def has_text(text):
    def holds(row):
        parts = [row["key"] or "", (row["value"] or {}).get("word", ""), *(it["value"] for it in row["headers"])]
        return any(text.lower() in part.lower() for part in parts)

    return holds


def amount(row):
    return (row["value"] or {}).get("amount", -1)


# Each query with the same condition in Python.
QUERIES = [
    ({}, lambda row: True),
    *(({"text": text}, has_text(text)) for text in ["needle", "ZOË", "a.c", "absent"]),
    ({"text": "origin"}, lambda row: row["headers"]),
    ({"filter": "value.amount > 90"}, lambda row: amount(row) > 90),
    ({"filter": "value == null && offset % 2 == 0"}, lambda row: row["value"] is None and row["offset"] % 2 == 0),
    ({"filter": "headers.origin == 'abc'"}, lambda row: {"name": "origin", "value": "abc"} in row["headers"]),
    ({"text": "needle", "filter": "value.amount >= 50"}, lambda row: has_text("needle")(row) and amount(row) >= 50),
    ({"partition": 1, "text": "needle"}, lambda row: row["partition"] == 1 and has_text("needle")(row)),
    ({"since": 4000, "until": "1970-01-01T00:00:06Z"}, lambda row: 4000 <= row["timestamp"] < 6000),
]


def search(name, **query):
    return call("GET", f"/api/v1/topics/{name}/search?{urlencode(query)}")


def pages(name, **query):
    for _ in range(PAGES_MAX):
        answer = search(name, **query)
        assert answer.status == 200, answer.text
        page = answer.json
        assert len(page["records"]) <= query.get("limit", 100), query
        yield page
        if page["next"] is None:
            return
        query.pop("from", None)
        query["cursor"] = page["next"]
    raise AssertionError(f"the search does not end: {query}")


def matches(name, **query):
    return [row for page in pages(name, **query) for row in page["records"]]


def total(counter, name, **query):
    return sum(page["progress"][counter] for page in pages(name, **query))


def new_rows(count=900, jitter_ms=0):
    chance = random.Random(count)
    for number in range(count):
        value = {"word": chance.choice(WORDS), chance.choice(["amount"] * 4 + ["other"]): chance.randrange(100)}
        yield {
            "partition": chance.choice([0, 0, 0, 1, 1, 2]),
            "timestamp": 1000 + 10 * number + chance.randint(0, jitter_ms),
            "key": f"{chance.choice(WORDS)}-{number % 5}",
            "value": value if number % 17 else None,
            "headers": [{"name": "origin", "value": chance.choice(WORDS)}] * (number % 3 == 0),
        }


def with_offsets(rows):
    offsets = [itertools.count() for _ in range(PARTITIONS)]
    return [{**row, "offset": next(offsets[row["partition"]])} for row in rows]


def fill(name, rows):
    rows = list(rows)
    for first in range(0, len(rows), 130):
        write(name, rows[first : first + 130])
    return with_offsets(rows)


def compare(name, model, is_in_time_order=True):
    for (query, holds), order in itertools.product(QUERIES, ["oldest", "newest"]):
        expected = list(filter(holds, model if order == "oldest" else reversed(model)))
        for paging in [{"limit": 10_000}, {"limit": max(1, len(expected) // 5), "wait": 0}]:
            found = [{field: row[field] for field in model[0]} for row in matches(name, order=order, **query, **paging)]
            if not is_in_time_order:
                # Only the order within each partition is defined.
                found, expected = (sorted(rows, key=lambda row: row["partition"]) for rows in (found, expected))
            for index, (ours, models) in enumerate(itertools.zip_longest(found, expected)):
                assert ours == models, f"{query} {order} {paging}: match {index} is {ours}, not {models}"


@case
def search_merges_partitions_by_time_and_counts_each_record_once():
    name = topic(PARTITIONS + 1, **KEEPS)
    assert matches(name) == []
    model = fill(name, new_rows())
    compare(name, model)
    for order in ("oldest", "newest"):
        query = {"filter": "value.amount > 90", "limit": 7, "order": order}
        assert total("records_read", name, **query) == len(model)
        assert total("filter_errors", name, **query) == sum(amount(row) < 0 for row in model)


@case
def search_reads_compressed_batches_with_timestamps_out_of_order():
    name, model = topic(PARTITIONS, **KEEPS), with_offsets(new_rows(jitter_ms=3000))
    broker = call("GET", "/api/v1/cluster", ok=200).json["brokers"][0]
    config = {"bootstrap.servers": f"{broker['host']}:{broker['port']}", "max.in.flight": 1, "linger.ms": 1000}
    rows = iter(model)
    for codec in ("gzip", "snappy", "lz4", "zstd"):
        producer = Producer({**config, "compression.type": codec})
        producer.list_topics(name)
        for row in itertools.islice(rows, len(model) // 4):
            value, headers = row["value"] and json.dumps(row["value"]), [(it["name"], it["value"]) for it in row["headers"]]
            producer.produce(name, value, row["key"], row["partition"], timestamp=row["timestamp"], headers=headers)
        assert producer.flush(60) == 0
    compare(name, model, is_in_time_order=False)


@case
def search_starts_at_the_log_start_of_a_trimmed_topic():
    name, starts = topic(PARTITIONS, **KEEPS), [201, 1, float("inf")]
    model = fill(name, new_rows())
    cursor = search(name, order="oldest", limit=1).json["next"]
    trimmed = [{"partition": 0, "before": starts[0]}, {"partition": 1, "before": starts[1]}, {"partition": 2}]
    call("DELETE", records(name), {"partitions": trimmed}, ok=200)
    model = [row for row in model if row["offset"] >= starts[row["partition"]]]
    compare(name, model)
    assert len(matches(name, order="oldest", cursor=cursor)) == len(model)


@case
def search_crosses_the_gaps_of_a_compacted_topic():
    with own_node({"log.cleaner.backoff.ms": 50}):
        name = topic(PARTITIONS, **{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 100_000})
        rows = list(new_rows())
        fill(name, rows)
        # Much later records close the first segments.
        last = [{**rows[1], "key": "last", "partition": index, "timestamp": 10**6 + index} for index in range(PARTITIONS)]
        write(name, last)
        kept = {(row["partition"], row["key"]): row for row in with_offsets(rows + last)}
        wait_for(lambda: len(read(name, "?limit=1000")["records"]) == len(kept), "the topic is compacted")
        compare(name, sorted(kept.values(), key=lambda row: row["timestamp"]))


@case
def search_sees_what_a_serde_decodes():
    name = topic(PARTITIONS, **KEEPS)
    call("PUT", f"/api/v1/topics/{name}/plugins", {"value_serde": upload("json-binary-serde")}, ok=201)
    compare(name, fill(name, new_rows(400)))
    assert matches(name, filter="value.amount > 90", value_format="base64") == []


@case
def search_finds_large_records_among_small_ones():
    name = topic()
    for size, count in [(1, 500), (900_000, 7), (1, 500)]:
        write(name, [{"value": "x" * size}] * count)
    for order, step in [("oldest", 1), ("newest", -1)]:
        assert [row["offset"] for row in matches(name, order=order, limit=10_000)] == list(range(1007))[::step]


@case
def a_search_jumps_to_a_time_and_its_cursor_pages_both_ways():
    name = topic(PARTITIONS, **KEEPS)
    write(name, [{"value": n, "partition": n % PARTITIONS, "timestamp": 1000 * n} for n in range(20)])
    page = search(name, limit=4, wait=30_000, **{"from": "time:1970-01-01T00:00:10Z"}).json
    assert values(page) == [9, 8, 7, 6] and page["progress"]["offsets_remaining"] == 6, page
    write(name, [{"value": 20}])
    assert [row["value"] for row in matches(name, cursor=page["next"])] == [5, 4, 3, 2, 1, 0]
    assert [row["value"] for row in matches(name, cursor=page["next"], order="oldest")] == list(range(6, 21))


@case
def bad_and_deeply_nested_filters_are_rejected():
    name = topic()
    assert "column" in search(name, filter="value.a >").problem(400, "invalid_filter")["detail"]
    nested = ["!(" * 1000 + "true" + ")" * 1000, "[" * 4000, "value" + ".a" * 2000, "1" + "-1" * 2000, "-(" * 1000]
    for text in ["amount > 1", "'open", "€", "key.matches('(')", "key.matches('((a{99}){99}){99}')", "a" * 5000, *nested]:
        search(name, filter=text).problem(400, "invalid_filter")


@case
def a_filter_that_fails_or_costs_too_much_is_counted_and_matches_nothing():
    name = topic()
    write(name, [{"key": "é", "value": list(range(1000))}])
    smallest = "(-9223372036854775807 - 1)"
    for text in [
        "value.all(a, value.all(b, value.all(c, value.all(d, true))))",
        "size([value_text]" + ".map(x, x + x + x + x + x + x + x + x)" * 6 + ") > 0",
        "1 / offset == 1", "1 % offset == 1", f"{smallest} / -1 == 1", f"{smallest} % -1 == 1", f"-{smallest} == 1",
        "value[-1] == 1", "value[1000] == 1", "key[1] == 'a'", "int(1e99) == 1", "uint(-1) == 1u", "offset",
        "timestamp(key) > timestamp", "duration(key) > duration('1s')", "timestamp.getHours(key) == 1",
        "timestamp('9999-12-31T23:59:59Z') + duration('2000000h') < timestamp", "key.contains()", "size() == 1",
    ]:  # fmt: skip
        page = search(name, filter=text).json
        assert page.get("records") == [] and page["progress"]["filter_errors"] == 1, (text, page)
        assert page["progress"]["first_filter_error"], text
    assert len(matches(name, filter="value.exists(a, a == 999)")) == 1


@case
def a_costly_search_returns_between_records():
    name = topic()
    write(name, [{"value": [0] * 100}] * 5000)
    page = search(name, filter="value.all(a, value.all(b, value.all(c, value.all(d, true))))", wait=0).json
    assert page["next"] and 0 < page["progress"]["records_read"] < 5000, page


@case
def an_event_stream_filters_and_resumes():
    name = topic()
    path = records(name, "?" + urlencode({"text": "KEPT", "filter": "value % 10 == 0"}))
    rows = [{"key": "kept" if number % 4 else "other", "value": number} for number in range(100)]
    write(name, rows[:60])
    with Events(path) as stream:
        assert [row["value"] for row in stream.records(2)] == [10, 30]
    with Events(path, stream.last) as stream:
        write(name, rows[60:])
        assert [row["value"] for row in stream.records(3)] == [50, 70, 90]


@case
def the_timeline_counts_the_records_of_each_bucket():
    name = topic(PARTITIONS, **KEEPS)

    def timeline(query=""):
        return call("GET", f"/api/v1/topics/{name}/timeline{query}", ok=200).json

    assert timeline()["buckets"] == []
    model = fill(name, new_rows())
    whole = timeline()
    assert whole["since"] == 1000 and sum(it["offsets"] for it in whole["buckets"]) == len(model), whole
    seconds = [row["timestamp"] // 1000 for row in model if row["partition"] == 1]
    expected = [{"start": second * 1000, "offsets": seconds.count(second)} for second in range(12)]
    assert timeline("?partition=1&since=0&until=1970-01-01T00:00:12Z&buckets=12")["buckets"] == expected


def finds(name, **query):
    return len(call("GET", f"/api/v1/topics/{name}/search?{urlencode(query)}", ok=200).json["records"]) == 1


@case
def a_text_is_found_although_a_json_writer_has_escaped_it():
    name = topic()
    call("POST", records(name), r'{"records":[{"value":"a\u003db\tsaid \u0022no\u0022"}]}', ok=200)
    assert [finds(name, text=text) for text in ("a=b", "b\tsaid", 'said "no"', "a=c")] == [True, True, True, False]


@case
def filters_follow_the_specification_of_cel():
    name = topic()
    write(name, [{"value": {"id": "a" * 32, "at": "2026-01-01T01:00:00+02:00"}}])
    assert finds(name, filter="timestamp(value.at).getHours() == 23") and finds(name, filter=r"value.id.matches(r'^\w{32}$')")


@case
def a_search_counts_its_matches_across_pages():
    name = topic(PARTITIONS, **KEEPS)
    model = fill(name, new_rows())
    for (query, holds), paging in itertools.product(QUERIES, [{"wait": 0}, {"order": "oldest", "limit": 1}]):
        found = list(pages(name, count="true", **query, **paging))
        assert not any(page["records"] for page in found), found
        assert sum(page["matches"] for page in found) == len(list(filter(holds, model))), (query, paging)

    assert millstream("topic", "search", name, "needle", "--count")[0] == f"{sum(map(has_text('needle'), model))}\n"
    assert len(millstream("topic", "search", name, "needle", "--count", "2")[0].splitlines()) == 2


@case
def an_old_timestamp_does_not_hold_back_the_newer_records_of_its_partition():
    # Together, the shifts put an old record at each position of a page and of what the node reads at once.
    for shift in range(3):
        name = topic(2, **KEEPS)
        is_old = [number % 2 == 0 and number % 3 == shift for number in range(400)]
        write(name, [{"value": n, "partition": n % 2, "timestamp": 1 if old else 1000 + n} for n, old in enumerate(is_old)])

        for limit in (1000, 23):
            found = [row["value"] for row in matches(name, limit=limit)]
            assert sorted(found) == list(range(400)), found
            timely = [number for number in found if not is_old[number]]
            assert timely == sorted(timely, reverse=True), found

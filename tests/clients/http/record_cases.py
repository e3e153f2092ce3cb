"""Writing and reading records as JSON."""

import threading
import time
from urllib.parse import quote

from tests.clients.http.api import KEEPS, call, case, raw, read, records, topic, values, write


@case
def records_come_back_as_they_were_written():
    name = topic(**KEEPS)
    sent = [
        {"key": "k1", "value": {"a": [1, None, "ä\u0000"]}, "timestamp": 1700000000000},
        {"key": None, "value": "text", "headers": [{"name": "h", "value": "v"}, {"name": "h"}]},
        {"value": 1},
    ]
    written = write(name, sent)
    assert [row["offset"] for row in written] == [0, 1, 2] and written[0]["timestamp"] == 1700000000000, written
    first, second, third = read(name)["records"]
    assert (first["key"], first["value"], first["timestamp"]) == ("k1", sent[0]["value"], 1700000000000), first
    assert second["key"] is None and second["value"] == "text", second
    assert second["headers"] == [{"name": "h", "value": "v"}, {"name": "h", "value": None}], second
    assert third["offset"] == 2 and third["headers"] == [], third


@case
def json_is_kept_to_the_character():
    name = topic()
    texts = [
        "9223372036854775807", "-18446744073709551616", "1e400", "0.10", "1E+2", '{"a":1,"a":2}',
        '{ "b" : [ 1 , 2 ],  "a":null }', r'"\u00e4\ud83d\ude00\/\u0000"', r'"\ud800"', "true",
    ]
    for text in texts:
        raw(name, text)
    answer = call("GET", records(name), ok=200).text
    for text in texts:
        assert f'"value":{text},"headers"' in answer, f"{text} in {answer}"
    stored = read(name, "?value_format=text")
    assert values(stored) == texts, stored


@case
def keys_go_where_kafkas_clients_put_them():
    name = topic(10)
    keys = {"abc": 7, "foobar": 6, "21": 0, "a-little-bit-long-string": 2}
    murmur2 = {"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "abc": 479470107}
    written = write(name, [{"key": key, "value": 1} for key in keys])
    for key, row in zip(keys, written):
        assert row["partition"] == (murmur2[key] & 0x7FFFFFFF) % 10, (key, row)


@case
def a_null_value_is_a_tombstone_in_every_format():
    name = topic()
    for value_format in ["json", "text", "base64"]:
        write(name, [{"key": "k", "value": None}], f"?value_format={value_format}")
    for value_format in ["json", "text", "base64"]:
        answer = read(name, f"?value_format={value_format}")
        assert values(answer) == [None, None, None], answer
        assert all("value_error" not in row for row in answer["records"]), answer


@case
def bytes_travel_as_base64_and_are_shown_as_such_where_they_are_nothing_else():
    name = topic()
    write(name, [{"key": "AAH/", "value": "/wA="}], "?key_format=base64&value_format=base64")
    [row] = read(name, "?key_format=base64&value_format=base64")["records"]
    assert (row["key"], row["value"]) == ("AAH/", "/wA="), row
    [row] = read(name)["records"]
    assert row["value"] is None and row["value_base64"] == "/wA=" and row["value_error"], row
    assert row["key"] is None and row["key_base64"] == "AAH/" and row["key_error"], row


@case
def keys_can_be_json():
    name = topic()
    call("POST", records(name, "?key_format=json"), '{"records":[{"key":{"id":9007199254740993},"value":1}]}', ok=200)
    assert '"key":{"id":9007199254740993}' in call("GET", records(name, "?key_format=json"), ok=200).text


@case
def some_failed_records_do_not_take_the_others_with_them():
    name = topic()
    rows = [
        {"value": "AAAA"}, {"value": "!"}, {"value": "AAAA", "partition": 7}, {"value": 7},
        {"value": "AAAA", "timestamp": -1}, {"value": "AAAA"},
    ]
    offsets = write(name, rows, "?value_format=base64", ok=207)
    assert [row.get("offset") for row in offsets] == [0, None, None, None, None, 1], offsets
    assert offsets[1]["error"]["code"] == "invalid_record", offsets
    assert offsets[2]["error"]["kafka_error"] == "UNKNOWN_TOPIC_OR_PARTITION", offsets
    none = call("POST", records(name, "?value_format=base64"), {"records": [{"value": "!"}]})
    assert none.problem(422, "invalid_record")["errors"][0]["index"] == 0


@case
def records_of_several_partitions_are_read_in_pages_without_loss():
    name = topic(3, **KEEPS)
    sent = [{"value": index, "partition": index % 3, "timestamp": 1000 + index} for index in range(50)]
    write(name, sent)
    seen, query = [], "?limit=7"
    while True:
        page = read(name, query)
        if not page["records"]:
            break
        seen += page["records"]
        query = f"?limit=7&cursor={quote(page['next'])}"
    assert [row["value"] for row in seen] == list(range(50)), [row["value"] for row in seen]
    one = read(name, "?partition=1&from=offset:3&limit=2")
    assert values(one) == [10, 13] and one["next"].partition("~")[0].removesuffix("@0") == "1:5", one


@case
def reading_begins_where_it_is_told_to():
    name = topic(**KEEPS)
    times = [1000, "1970-01-01T00:00:02Z", "1970-01-01T01:00:03+01:00", 4000]
    write(name, [{"value": index, "timestamp": at} for index, at in enumerate(times, 1)])
    assert [record["timestamp"] for record in read(name)["records"]] == [1000, 2000, 3000, 4000]
    for at in ["1970-01-01T00:00:02.5Z", "1970-01-01T01:00:03+01:00", "1970-01-01T01:00:03%2B01:00"]:
        assert values(read(name, f"?from=time:{at}")) == [3, 4], at
    call("POST", records(name), {"records": [{"value": 1, "timestamp": "soon"}]}).problem(400, "invalid_request")
    assert values(read(name, "?from=earliest")) == [1, 2, 3, 4]
    assert values(read(name, "?from=offset:2")) == [3, 4]
    assert values(read(name, "?from=time:1500")) == [2, 3, 4]
    assert values(read(name, "?from=time:99999")) == []
    assert values(read(name, "?from=latest")) == []
    assert values(read(name, "?from=offset:4")) == []


@case
def outside_the_log_the_answer_names_its_ends():
    name = topic()
    write(name, [{"value": index} for index in range(5)])
    past = call("GET", records(name, "?from=offset:6")).problem(416, "offset_out_of_range")
    assert (past["log_start"], past["log_end"]) == (0, 5), past
    start = call("DELETE", records(name), {"partitions": [{"partition": 0, "before": 3}]}, ok=200).json
    assert start == {"partitions": [{"partition": 0, "start": 3}]}, start
    below = call("GET", records(name, "?from=offset:1")).problem(410, "offset_out_of_range")
    assert (below["log_start"], below["log_end"]) == (3, 5), below
    assert values(read(name)) == [3, 4]
    call("DELETE", records(name), {"partitions": [{"partition": 0}]}, ok=200)
    assert values(read(name)) == []


@case
def a_long_poll_ends_with_the_first_record_or_with_its_time():
    name = topic(3)
    begun = time.monotonic()
    empty = read(name, "?from=latest&wait=600")
    assert empty["records"] == [] and 0.5 < time.monotonic() - begun, time.monotonic() - begun
    found = []
    query = f"?cursor={quote(empty['next'])}&wait=30000"
    reader = threading.Thread(target=lambda: found.append(read(name, query)))
    reader.start()
    time.sleep(0.5)
    write(name, [{"value": "now", "partition": 2}])
    # Shorter than the wait, so only the record can have ended the poll.
    reader.join(25)
    assert values(found[0]) == ["now"], found

"""The latest record of a key, by its route and by `topic get`. The gateway's own tests cover a full index and serdes."""

import base64
import json
import urllib.parse

from tests.clients.http.api import KEEPS, call, case, own_node, read, records, topic, write
from tests.clients.http.pipeline_api_cases import millstream
from tests.clients.http.raw_transactions import raw_producer
from tests.clients.http.registry import register
from tests.harness.cluster import until


def lookup(name, key, **query):
    return call("GET", f"/api/v1/topics/{name}/latest?{urllib.parse.urlencode({'key': key, **query})}")


def latest(name, key, **query):
    """The value, or None if the key is not found."""
    answer = lookup(name, key, **query)
    if answer.status == 200:
        return answer.json["value"]
    answer.problem(404, "record_not_found")
    return None


def put(name, key, value, query="", **fields):
    return write(name, [{"key": key, "value": value, **fields}], query)[0]


@case
def a_lookup_sees_each_write_and_tombstone_at_once():
    name = topic(3)
    assert latest(name, "a") is None
    put(name, None, "without a key")
    for value in (1, {"n": 2}, None, "back"):
        written = put(name, "a", value)
        put(name, "ab", "other")
        assert latest(name, "a") == value

    by_offset = f"/api/v1/topics/{name}/partitions/{written['partition']}/records/{written['offset']}"
    assert lookup(name, "a").json == call("GET", by_offset, ok=200).json
    assert latest(name, "") is None
    assert lookup("missing", "a").json["code"] == call("GET", records("missing"), ok=404).json["code"]


@case
def the_offset_decides_within_a_partition_and_the_timestamp_between_them():
    name = topic(2, **KEEPS)
    for value, partition, timestamp, expected in ((1, 0, 50, 1), (2, 0, 20, 2), (3, 1, 10, 2), (4, 1, 30, 4), (None, 0, 40, None)):
        put(name, "a", value, partition=partition, timestamp=timestamp)
        assert latest(name, "a") == expected, value

    call("POST", f"/api/v1/topics/{name}/partitions", {"count": 3})
    put(name, "a", 5, partition=2, timestamp=40)
    assert latest(name, "a") == 5


@case
def committed_writes_count_also_behind_an_open_transaction():
    """All records of a raw producer have the key `k`."""
    name = topic()
    with raw_producer() as slow, raw_producer() as quick:
        slow.write(name, 1)
        assert latest(name, "k") is None

        put(name, "k", 2)
        assert latest(name, "k") == 2
        quick.write(name, 3).commit()
        assert latest(name, "k") == 3
        slow.write(name, 4)
        quick.write(name, 5).abort()
        assert latest(name, "k") == 3

        slow.commit()
        assert latest(name, "k") == 4


@case
def deleted_records_and_those_of_an_earlier_topic_are_not_found():
    name = topic()

    def trim(before):
        call("DELETE", records(name), {"partitions": [{"partition": 0, "before": before}]}, ok=200)

    write(name, [{"key": key, "value": key} for key in "ab"])
    assert latest(name, "a") == "a"
    trim(1)
    assert [latest(name, key) for key in "ab"] == [None, "b"]

    write(name, [{"key": key, "value": key} for key in "cd"])
    trim(3)
    assert [latest(name, key) for key in "bcd"] == [None, None, "d"]

    call("DELETE", f"/api/v1/topics/{name}", ok=204)
    call("POST", "/api/v1/topics", {"name": name, "partitions": 1}, ok=201)
    write(name, [{"key": key, "value": "new"} for key in "aefg"])
    assert [latest(name, key) for key in "ad"] == ["new", None]


@case
def compaction_changes_no_answer():
    eager = {"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 0}
    with own_node({"log.cleaner.backoff.ms": 50}):
        name = topic(**eager)
        write(name, [{"key": key, "value": 1} for key in "abc"])
        assert latest(name, "b") == 1
        write(name, [{"key": "a", "value": 2}, {"key": "b", "value": None}])

        def is_compacted():
            put(name, "filler", 0)
            return [record["key"] for record in read(name)["records"] if record["key"] != "filler"] == ["c", "a"]

        # The index never sees the tombstone.
        until(is_compacted, "the tombstone is removed")
        assert [latest(name, key) for key in "abc"] == [2, None, 1]


@case
def a_key_has_the_formats_of_other_reads():
    name = topic()
    for key in ("", "a b&c=ü+/", '{"id":7}'):
        put(name, key, [key])
        assert latest(name, key) == [key]
    assert lookup(name, '{"id":7}', key_format="json").json["key"] == {"id": 7}

    put(name, "++8=", 1, "?key_format=base64")
    assert latest(name, "++8=", key_format="base64", value_format="text") == "1"
    for key_format in ("json", "base64"):
        assert "`key` is not" in lookup(name, "!", key_format=key_format).problem(400, "invalid_request")["detail"]


@case
def a_key_with_a_schema_is_found_whichever_version_has_written_it():
    name, fields = topic(), [{"name": "id", "type": "long"}]
    register(f"{name}-value", {"type": "record", "name": "Value", "fields": fields})
    for version, more in enumerate(([], [{"name": "shop", "type": "string", "default": ""}]), 1):
        guid = register(f"{name}-key", {"type": "record", "name": "Key", "fields": fields + more})["guid"]
        for key in (0, version):
            put(name, {"id": key}, {"id": version}, "?key_format=schema&value_format=schema")

    def found(key):
        return latest(name, json.dumps(key), key_format="schema", value_format="schema")

    assert [found({"id": key}) for key in range(4)] == [{"id": 2}, {"id": 1}, {"id": 2}, None]
    assert found({"id": 1, "shop": "other"}) is None
    assert millstream("topic", "get", name, '{"id":1}')[0] == '{"id":1}\n'

    header = {"name": "__key_schema_id", "value_base64": base64.b64encode(bytes.fromhex("01" + guid.replace("-", ""))).decode()}
    put(name, base64.b64encode(b"\x06\x00").decode(), "by header", "?key_format=base64", headers=[header])
    assert found({"id": 3}) == "by header"

    # In Avro, 25 has the same byte as the text "2".
    name = topic()
    guid = register(f"{name}-key", '"int"')["guid"]
    header["value_base64"] = base64.b64encode(bytes.fromhex("01" + guid.replace("-", ""))).decode()
    put(name, "2", "of 25", headers=[header])
    assert [found(25), found(2)] == ["of 25", None]


@case
def the_command_prints_the_value_as_it_is_stored():
    name = topic()
    for key, text in (("UA", '{"b":19.90,"a":12345678901234567890}'), ("-7", "two\nlines")):
        put(name, key, text, "?value_format=text")
        assert millstream("topic", "get", name, key) == (f"{text}\n", "")
    assert json.loads(millstream("topic", "get", name, "VUE=", "--key-format", "base64", "-o", "json")[0])["offset"] == 0

    put(name, "UA", None)
    for key, reason in (("UA", "tombstone"), ("AA", 'no record with the key "AA"')):
        printed, error = millstream("topic", "get", name, key, code=1)
        assert printed == "" and reason in error, error

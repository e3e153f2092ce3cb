"""The route `ingest`. The unit tests of the reader cover the formats themselves."""

import base64
import gzip
import json
import resource
import struct

from tests.clients.http.api import KEEPS, call, case, own_node, read, records, topic, values
from tests.clients.http.plugin_files import upload
from tests.clients.http.registry import register
from tests.clients.http.validator_cases import MISSING, bind

CSV = "text/csv"
TABLE = "shop,day,total\nRome,2024-03-02,19.90\nOslo,2024-03-01,5\n"
ROWS = ['{"shop":"Rome","day":"2024-03-02","total":19.90}', '{"shop":"Oslo","day":"2024-03-01","total":5}']
MARCH_1, MARCH_2 = 1709251200000, 1709337600000
EVENT = {"ce-specversion": "1.0", "ce-id": "7", "ce-source": "/camera", "ce-type": "photo"}
ZIP_SCHEMA = json.dumps({"type": "record", "name": "Zip", "fields": [{"name": "zip", "type": "string"}, {"name": "n", "type": "int"}]})


def ingest(name, body, query="", content_type=None, headers=None, ok=None):
    headers = ({"content-type": content_type} if content_type else {}) | (headers or {})
    return call("POST", f"/api/v1/topics/{name}/ingest?{query}", body.encode() if isinstance(body, str) else body, headers, ok=ok)


def stored(name):
    return [(row["key"], row["timestamp"], row["value"]) for row in read(name, "?value_format=text")["records"]]


def zstd(blocks):
    """A frame of raw blocks, which are bytes, and of runs of spaces, which are lengths (RFC 8878)."""
    frame = b"\x28\xb5\x2f\xfd\x00\x58"
    for number, block in enumerate(blocks, 1):
        size, kind, content = (block, 1, b" ") if isinstance(block, int) else (len(block), 0, block)
        frame += struct.pack("<I", size << 3 | kind << 1 | (number == len(blocks)))[:3] + content
    return frame


@case
def ingest_gives_the_same_records_for_each_format_and_compression():
    array = f"[\n {ROWS[0]},\n {ROWS[1]}\n]".encode()
    for body, content_type, headers in [
        (TABLE, CSV, {}),
        (array, "application/x-www-form-urlencoded", {}),
        ("\n".join(ROWS), None, {}),
        (gzip.compress(TABLE.encode()), CSV, {}),
        (gzip.compress(gzip.compress(array)), "text/plain", {"content-encoding": "gzip"}),
        (zstd([array]), None, {}),
        (zstd([array]), None, {"content-encoding": "zstd", "idempotency-key": "a"}),
    ]:
        name = topic(**KEEPS)
        answer = ingest(name, body, "key=shop&time=day&sort=true", content_type, headers, ok=200)
        assert answer.json == {"written": 2, "skipped": 0, "errors": [], "warnings": []}, answer.text
        assert stored(name) == [("Oslo", MARCH_1, ROWS[1]), ("Rome", MARCH_2, ROWS[0])], (body, stored(name))


@case
def a_dry_run_of_ingest_describes_the_data_and_needs_no_topic():
    name = topic(**KEEPS)
    body = gzip.compress(("Sales\n\n" + TABLE.replace(",", ";").replace(".", ",")).encode("utf-16"))
    for target in (name, "http-missing"):
        answer = ingest(target, body, "filename=a.csv.gz&time=day&dry_run=true", ok=200).json
        columns = [tuple(column.values()) for column in answer["found"].pop("columns")]
        assert columns == [("shop", "text", False), ("day", "text", True), ("total", "number", False)], columns
        assert answer["found"] == {
            "format": "csv", "compression": "gzip", "encoding": "UTF-16LE", "separator": ";", "decimal": ",", "header_line": 3,
            "empty_rows": 0, "count": 2, "time_format": None, "earliest": MARCH_1, "latest": MARCH_2, "is_sorted": False,
            "topic_exists": target == name,
        }, answer  # fmt: skip
        assert answer["written"] == 0 and values(answer) == [json.loads(row) for row in ROWS], answer

    assert stored(name) == []
    ingest("http-missing", "{}").problem(404, "unknown_topic_or_partition")


@case
def one_bad_item_keeps_ingest_from_writing_unless_it_is_skipped():
    good = {"id": 1, "k": "a", "at": "2024-03-01"}
    forty_years = 40 * 365 * 86_400_000
    for name, bad, status, words in [
        (topic(**KEEPS), "{", 400, "invalid JSON"),
        (topic(**KEEPS), good | {"at": "soon"}, 422, "time_format"),
        (topic(**KEEPS), good | {"at": "2999-01-01"}, 422, "message.timestamp.after.max.ms"),
        (topic(**{"retention.ms": forty_years}), good | {"at": "1971-01-01"}, 422, "--set retention.ms=-1"),
        (topic(**{"cleanup.policy": "compact"}), good | {"k": None}, 422, "compacted"),
        (topic(**KEEPS, **{"max.message.bytes": 200}), good | {"id": "x" * 200}, 413, "max.message.bytes"),
        (bind(topic(**KEEPS)), {"k": "a", "at": "2024-03-01"}, 422, MISSING),
    ]:
        line = bad if isinstance(bad, str) else json.dumps(bad)
        body = "\n".join([json.dumps(good), "", line, json.dumps(good)])

        problem = ingest(name, body, "key=k&time=at", ok=status).json
        assert problem["line"] == 3 and problem["detail"].startswith("line 3: ") and words in problem["detail"], problem
        ingest(name, line, "key=k&time=at&on_error=skip", ok=status)
        assert read(name, "?isolation_level=read_uncommitted")["records"] == []

        answer = ingest(name, body, "key=k&time=at&on_error=skip", ok=200).json
        assert (answer["written"], answer["skipped"], answer["errors"][0]["line"]) == (2, 1, 3), answer
        assert values(read(name)) == [good, good]


@case
def ingest_takes_old_times_as_soon_as_the_retention_allows_them():
    name = topic()
    ingest(name, TABLE, "time=day", CSV).problem(422, "invalid_timestamp")
    call("PATCH", f"/api/v1/topics/{name}/configs", {"configs": KEEPS}, ok=204)
    ingest(name, TABLE, "time=day", CSV, ok=200)


@case
def ingest_applies_serdes_partitioners_and_schemas():
    name = topic(8)
    serde = upload("json-binary-serde")
    plugins = {"value_serde": serde, "partitioner": upload("key-partitioner"), "config": {"separator": ":"}}
    call("PUT", f"/api/v1/topics/{name}/plugins", plugins, ok=201)
    ingest(name, "k\n" + "".join(f"same:{n}\n" for n in range(9)), "key=k", CSV, ok=200)
    ingest(name, "plain text").problem(422, "invalid_record")

    rows = read(name)["records"]
    assert [row["value"] for row in rows] == [{"k": f"same:{n}"} for n in range(9)] and len({row["partition"] for row in rows}) == 1, rows
    assert values(read(name, "?value_format=base64"))[0] == "gaFrpnNhbWU6MA=="

    name = topic(**{"confluent.value.schema.validation": "true"})
    register(f"{name}-value", ZIP_SCHEMA)
    register(f"{name}-key", '"string"')
    assert "value_format=schema" in ingest(name, "zip,n\n80331,1\n", "", CSV, ok=422).text
    assert ingest(name, "zip,n\n1,1\n2,1.5\n", "value_format=schema", CSV).problem(422, "invalid_for_schema")["line"] == 3

    by_schema = "key_format=schema&value_format=schema"
    ingest(name, "zip,n\n80331,07\n", f"key=zip&{by_schema}", CSV, ok=200)
    [row] = read(name, f"?{by_schema}")["records"]
    assert (row["key"], row["key_format"], row["value"]) == ("80331", "schema", {"zip": "80331", "n": 7}), row


@case
def ingest_with_an_idempotency_key_writes_once():
    name, key = topic(3), {"idempotency-key": "same"}
    ingest(name, "{", headers=key, ok=400)
    first = ingest(name, TABLE, "key=shop", CSV, key, ok=200)
    assert len(stored(name)) == 2

    again = ingest(name, TABLE, "key=shop", CSV, key, ok=200)
    assert (again.json, again.headers["idempotent-replayed"]) == (first.json, "true")
    ingest(name, TABLE.replace("5", "6"), "key=shop", CSV, key).problem(422, "idempotency_key_reused")
    assert len(stored(name)) == 2

    call("DELETE", f"/api/v1/topics/{name}", ok=204)
    call("POST", "/api/v1/topics", {"name": name, "partitions": 3}, ok=201)
    ingest(name, TABLE, "key=shop", CSV, key, ok=200)
    assert len(stored(name)) == 2


@case
def ingest_checks_the_schemas_of_exported_records_before_it_writes():
    name = topic(**{"millstream.value.schema.validation": "payload"})
    register(f"{name}-value", ZIP_SCHEMA)
    ingest(name, "zip,n\n80331,1\n", "value_format=schema", CSV, ok=200)
    good = base64.b64decode(values(read(name, "?value_format=base64"))[0])

    for count, bad, words in [(1, b"\0\x7f" + good[2:], "not registered"), (2, good[:-2], "does not fit")]:
        body = json.dumps([{"value": base64.b64encode(value).decode(), "value_format": "base64"} for value in (good, bad)])
        for is_dry_run in ("true", "false"):
            assert words in ingest(name, body, f"format=records&dry_run={is_dry_run}", ok=422).text
        assert len(stored(name)) == count
        assert ingest(name, body, "format=records&on_error=skip", None, {"idempotency-key": str(count)}, ok=200).json["written"] == 1


@case
def a_binary_cloud_event_keeps_its_attributes_on_both_routes():
    name, headers = topic(), EVENT | {"content-type": "application/octet-stream"}
    ingest(name, b"\x1f\x8b\x08\n\xff", headers=headers, ok=200)
    call("POST", records(name), b"\x1f\x8b\x08\n\xff", headers, ok=200)

    expected = {key.replace("ce-", "ce_"): value for key, value in headers.items()}
    rows = read(name, "?value_format=base64")["records"]
    assert [(row["value"], {header["name"]: header["value"] for header in row["headers"]}) for row in rows] == [("H4sICv8=", expected)] * 2


@case
def mistakes_of_senders_get_the_remedy():
    name = topic()
    for body in ({"id": 7}, [{"id": 7}]):
        assert f"/api/v1/topics/{name}/ingest" in call("POST", records(name), body, ok=400).json["detail"]
    assert "--data-binary" in ingest(name, TABLE.replace("\n", ""), "", CSV, ok=400).text
    assert "content-type: text/csv" in ingest(name, TABLE, "", "application/x-www-form-urlencoded", ok=415).text
    part = f'--a\r\ncontent-disposition: form-data; name="f"; filename="a.csv"\r\n\r\n{TABLE}\r\n'
    for body, words in [(part, "cannot be read"), (f"{part}{part}--a--\r\n", "one file in each request")]:
        assert words in ingest(name, body, "", "multipart/form-data; boundary=a", ok=400).text
    assert "gzip" in ingest(name, gzip.compress(TABLE.encode())[:-9], "", CSV, ok=400).text
    assert stored(name) == []

    for body, words in [
        ('{"records":[{"value":1}]}', "route `records`"),
        ('{"type":"FeatureCollection","features":[{"id":1}]}', "`items`"),
        ('{"a":{"0":1},"b":{"0":2}}', "pandas"),
        ('{"partition":0,"offset":0,"timestamp":1,"headers":[]}\n' * 2, "format=records"),
    ]:
        [warning] = ingest(name, body, ok=200).json["warnings"]
        assert words in warning, warning
    assert ingest(name, '[{"lines":[{"id":1}]},{"lines":[]}]', ok=200).json["warnings"] == []


@case
def a_foreign_page_cannot_ingest_without_a_preflight():
    name = topic()
    for content_type in (None, "text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=a"):
        for page, status in [
            ({"origin": "https://other.example"}, 403),
            ({"origin": "null"}, 403),
            ({"sec-fetch-site": "cross-site"}, 415),
            # Behind a proxy that removes the port, this page passes the check of its origin.
            ({"origin": "http://127.0.0.1:1", "host": "127.0.0.1"}, 415),
        ]:
            ingest(name, "{}", "", content_type, page, ok=status)
    assert stored(name) == []


@case
def ingest_refuses_huge_lines_deep_nesting_and_bombs_under_a_memory_cap():
    with own_node() as node:
        name = topic()
        with open(f"/proc/{node.process_id()}/status") as status:
            used = next(int(line.split()[1]) << 10 for line in status if line.startswith("VmData"))
        resource.prlimit(node.process_id(), resource.RLIMIT_DATA, (used + (768 << 20),) * 2)

        for body, content_type, status, words in [
            (b"a\n" + b"x" * (9 << 20), CSV, 413, "line 2: the line is longer"),
            (b"[" * 1_000_000, "application/json", 422, "128 levels"),
            # Each is 4 GiB.
            (gzip.compress(bytes(4 << 20)) * 1024, None, 413, "topic load"),
            (zstd([1 << 17] * (1 << 15)), None, 413, "topic load"),
            (b"a" * (1 << 17) + b"\n1" * (1 << 15), CSV, 413, "topic load"),
        ]:
            answer = ingest(name, body, "", content_type, ok=status)
            assert words in answer.text, answer.text
        assert "topic load" in ingest(name, b"", headers={"content-length": str(65 << 20)}, ok=413).text

        ingest(name, "{}", ok=200)
        assert values(read(name)) == [{}]

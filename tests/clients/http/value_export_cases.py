"""Exports of plain values and of the last record of each key, over HTTP and with `topic export`."""

import contextlib
import csv
import http.client
import io
import json
import pathlib
import tempfile

from tests.clients.http.api import KEEPS, call, case, connection, own_node, raw, read, records, topic, write
from tests.clients.http.export_cases import export, lines
from tests.clients.http.manual_cases import create, equal, reader
from tests.clients.http.pipeline_api_cases import millstream
from tests.clients.http.raw_transactions import raw_producer
from tests.clients.http.registry import register
from tests.harness.cluster import until
from tests.harness.manual import Page

# More than the node sends with the status.
MANY = 10_001


def table(name, query=""):
    text = export(name, f"?values=true&format=csv{query}").body.decode("utf-8-sig")
    return list(csv.reader(io.StringIO(text, newline=""), strict=True))


def window(start):
    headers = {"window.start": start, "window.end": start + 1000, "window.kind": "update"}
    return [{"name": name, "value": str(value)} for name, value in headers.items()]


@case
def each_field_has_a_column_also_if_it_is_nested_or_comes_late():
    name = topic()
    write(name, [{"value": {"n": number}} for number in range(MANY)])
    raw(name, '{"to":{"zip":"D-1"},"price":0.10000000000000000000010,"tags":[1],"=x":true}')

    head, first, *rest = table(name)
    equal((["n", "to.zip", "price", "tags", "'=x"], ["0", "", "", "", ""]), (head, first))
    equal((MANY, ["", "D-1", "0.10000000000000000000010", "[1]", "true"]), (len(rest), rest[-1]))
    equal([["n"], ["0"]], table(name, "&limit=1"))
    equal([["to.zip", "n"], ["D-1", ""]], table(name, "&columns=value.to.zip,n&order=newest&limit=1"))
    equal(MANY + 1, len(export(name, "?values=true&format=json").json))


@case
def values_of_any_kind_are_exported_and_tombstones_are_left_out():
    name = topic()
    equal(([], [["value"]]), (export(name, "?format=json").json, table(name)))

    texts = [None, '{"value":\n1.50}', "plain", "[1]", "null", "{ }", "\0"]
    write(name, [{"key": "k", "value": text} for text in texts], "?value_format=text")
    equal('{"value":1.50}\n"plain"\n[1]\nnull\n{ }\n"AA=="\n', export(name, "?values=true").text)
    equal([["value_2", "value"], ["", "1.50"], ["plain", ""], ["[1]", ""], ["", ""], ["", ""], ["AA==", ""]], table(name))
    equal(lines(export(name)), export(name, "?format=json").json)

    keyed = [{"key": "k", "value": value} for value in (1.5, "plain", [1], None)]
    equal([*keyed, {"key": "k"}], lines(export(name, "?values=true&with=key&limit=5")))


@case
def values_with_a_schema_are_decoded():
    name = topic()
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}
    call("POST", f"/subjects/{name}-value/versions", {"schema": json.dumps(schema)}, ok=200)
    write(name, [{"value": {"id": 7}}], "?value_format=schema")
    equal([["id"], ["7"]], table(name))


@case
def an_added_name_gives_way_to_a_field_in_all_rows():
    name = topic(**KEEPS)
    write(name, [{"key": "a", "timestamp": 5, "value": {}, "headers": window(0)}, {"timestamp": 5, "value": {"time": "noon"}}])
    time, start, end = (f"1970-01-01T00:00:{seconds}Z" for seconds in ("00.005", "00.000", "01.000"))
    names = ["key", "time_2", "window_start", "window_end", "time"]

    equal([names, ["a", time, start, end, ""], ["", time, "", "", "noon"]], table(name, "&with=key,time,window"))
    equal([{"time_2": time}, {"time_2": time, "time": "noon"}], lines(export(name, "?values=true&with=time")))
    for query in ("with=key", "values=true&with=colour", "values=true&columns=a"):
        call("GET", f"/api/v1/topics/{name}/export?{query}").problem(400, "invalid_request")


@case
def latest_keeps_the_last_record_of_each_key_and_window():
    name = topic(3, **KEEPS)
    rows = [{"key": key, "value": number} for number, key in enumerate(["a", "gone", "a", None, None])]
    rows += [{"key": "a", "value": value, "headers": window(start)} for value, start in [(5, 0), (6, 1000), (7, 0)]]
    rows += [{"key": "gone", "value": None}]
    write(name, [row | {"timestamp": number} for number, row in enumerate(rows)])

    for query, expected in {"": [2, 3, 4, 6, 7], "&order=newest&limit=3": [7, 6, 4], "&until=2": [0, 1], "&filter=value%3C3": [2]}.items():
        equal(expected, lines(export(name, f"?values=true&latest=true{query}")))
    equal([2, 3, 4, 6, 7, None], [row["value"] for row in lines(export(name, "?latest=true"))])


@case
def a_failed_export_leaves_the_earlier_file():
    name = topic()
    write(name, [{"value": text} for text in ["1"] * MANY + ["no JSON"]], "?value_format=text")

    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory) / "out.json"
        file.write_text("earlier")
        file.chmod(0o600)
        command = ["topic", "export", name, file, "--value-format", "json"]

        millstream(*command, code=1)
        assert f"offset {MANY}" in millstream(*command, "--format", "csv", code=1)[1]
        assert "--format" in millstream("topic", "export", name, file.with_suffix(".xlsx"), code=1)[1]
        equal(([file], "earlier"), (list(file.parent.iterdir()), file.read_text()))

        millstream(*command, "--skip-errors")
        equal(([1] * MANY, 0o600), (json.loads(file.read_text()), file.stat().st_mode & 0o777))


@case
def the_command_tells_of_replaced_and_held_back_records():
    plain, compacted, updates = topic(), topic(**{"cleanup.policy": "compact"}), topic()
    for name in (plain, compacted, updates):
        write(name, [{"key": "a", "value": 1, "headers": window(0) if name == updates else []}])
        printed, told = millstream("topic", "export", name, "-")
        equal(("1\n", name != plain), (printed, "--latest" in told))

    with raw_producer() as producer:
        producer.write(plain, 2)
        assert "a transaction is open" in millstream("topic", "export", plain, "-")[1]


@case
def the_examples_of_the_page_on_exports_work():
    with reader() as shell, Page("docs/guides/export.md", shell) as page:
        create("orders")
        write("orders", [{"key": "ada", "value": {"total": total}} for total in (5, 8)])

        def saved(name):
            page.run(name)
            return (shell.directory / name).read_text(encoding="utf-8-sig")

        equal(['"total"\n5\n8\n'] * 2, [saved("orders.csv"), saved("download.csv")])
        equal([{"key": "ada", "total": 8}], json.loads(saved("current.json")))
        equal(export("orders").text, saved("orders.jsonl"))


@case
def a_key_that_is_replaced_and_compacted_during_an_export_is_not_missing():
    keys = [f"key-{number:02}" for number in range(40)]
    queries = ["", "&latest=true", "&latest=true&order=newest"]

    with own_node({"log.cleaner.backoff.ms": 50}), contextlib.ExitStack() as stack:
        name = topic(**{"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0})
        # More than fits between the node and a client that does not read.
        for key in keys:
            write(name, [{"key": key, "value": "old" * 300_000}])

        responses = []
        for query in queries:
            client = stack.enter_context(contextlib.closing(connection()))
            client.request("GET", f"/api/v1/topics/{name}/export?values=true&with=key{query}")
            responses.append(client.getresponse())
        write(name, [{"key": key, "value": "new"} for key in keys])

        def is_compacted():
            write(name, [{"key": "filler", "value": None}])
            return read(name, "?limit=1")["records"][0]["value"] == "new"

        until(is_compacted, "the old values are removed")
        for query, response in zip(queries, responses, strict=True):
            rows = [json.loads(line) for line in response.read().splitlines()]
            exported = [row["key"] for row in rows]
            equal(keys, sorted(exported if query else set(exported)))
            equal({"old", "new"}, {row["value"][:3] for row in rows})


@case
def an_export_that_a_deletion_passes_fails_and_leaves_no_hole():
    name = topic()
    for _ in range(40):
        write(name, [{"value": "old" * 300_000}])

    with contextlib.closing(connection()) as client:
        client.request("GET", f"/api/v1/topics/{name}/export")
        response = client.getresponse()
        call("DELETE", records(name), {"partitions": [{"partition": 0, "before": 39}]}, ok=200)
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            response.read()
            raise AssertionError("the export looks complete")


@case
def a_key_has_one_last_record_across_the_versions_of_its_schema():
    name = topic()
    for kind in ("int", "long"):
        register(f"{name}-key", f'"{kind}"')
        write(name, [{"key": 7, "value": kind}], "?key_format=schema")

    register(f"{name}-other", '{"type":"long","note":"another kind of key"}')
    write(name, [{"key": 7, "key_schema": {"subject": f"{name}-other"}, "value": "other"}], "?key_format=schema")
    equal([["key", "value"], ["7", "long"], ["7", "other"]], table(name, "&latest=true&with=key"))

"""Getting records out: the automatic format, single records, NDJSON and CSV."""

import base64
import csv
import io
import json

from tests.clients.http.api import KEEPS, Events, call, case, read, records, topic, write
from tests.clients.http.pipeline_api_cases import millstream

NDJSON = "application/x-ndjson"
AS_BYTES = "?key_format=base64&value_format=base64"
# Values that a conversion could change, or mistake for another format.
AWKWARD = [
    None, b"", b"null", b" 1 ", b"1\n", b"007", b"1e400", b'"quoted"', b"plain", b"AAAA", b'{"n":9223372036854775807}',
    b'{"a":1,"a":2}', b'{\r\n "a": 1\n}', rb'"\ud800"', b"\xef\xbb\xbf{}", "é\u2028".encode(), b"\0", b"\xff\xfe", b"<script>",
]  # fmt: skip


def encoded(data):
    return None if data is None else base64.b64encode(data).decode()


def export(name, query=""):
    return call("GET", f"/api/v1/topics/{name}/export{query}", ok=200)


def lines(answer):
    assert answer.headers["content-type"] == NDJSON, answer.headers["content-type"]
    return [json.loads(line) for line in answer.body.splitlines()]


@case
def the_automatic_format_is_json_or_else_text_or_else_base64():
    name = topic()
    write(name, [{"key": encoded(it), "value": encoded(it)} for it in [b"12", b"plain", b"\xff", None]], AS_BYTES)
    rows = read(name, "?key_format=auto&value_format=auto")["records"]
    others = [("plain", "text"), ("/w==", "base64"), (None, None)]
    assert [(row["value"], row.get("value_format")) for row in rows] == [(12, "json"), *others], rows
    assert [(row["key"], row.get("key_format")) for row in rows] == [("12", "text"), *others], rows
    by_default = read(name)["records"][1]
    assert by_default["value"] is None and "auto" in by_default["value_error"], by_default


@case
def an_export_imports_to_the_same_bytes():
    source, copy = topic(2, **KEEPS), topic(2, **KEEPS)
    headers = [{"name": "h", "value": "é"}, {"name": "h"}, {"name": "", "value": ""}, {"name": "b", "value_base64": "/w=="}]
    rows = [
        {"key": encoded(data), "value": encoded(data), "partition": index % 2, "timestamp": index, "headers": headers}
        for index, data in enumerate(AWKWARD)
    ]
    write(source, rows, AS_BYTES)
    file = export(source)
    assert file.headers["content-disposition"] == f'attachment; filename="{source}.ndjson"'
    reports = lines(call("POST", records(copy, "?reports=errors"), file.body, {"content-type": NDJSON}, ok=200))
    assert reports == [{"done": True, "written": len(rows), "failed": 0}], reports
    for original, copied in zip(*(read(name, AS_BYTES)["records"] for name in (source, copy)), strict=True):
        assert original == copied, (original, copied)


@case
def the_output_of_topic_consume_imports_to_the_same_bytes():
    source, copy = topic(**KEEPS), topic(**KEEPS)
    headers = [{"name": "h", "value": "é"}, {"name": "h"}, {"name": "b", "value_base64": "/w=="}]
    # In milliseconds, this time has as many digits as one in seconds.
    common = {"timestamp": "1970-01-20T00:00:00Z", "headers": headers}
    write(source, [{"key": encoded(data), "value": encoded(data), **common} for data in AWKWARD], AS_BYTES)

    [broker] = call("GET", "/api/v1/cluster", ok=200).json["brokers"]
    printed, _ = millstream("-b", f"{broker['host']}:{broker['port']}", "topic", "consume", source, "--exit", "-o", "json")
    call("POST", records(copy), printed.encode(), {"content-type": NDJSON}, ok=200)
    assert read(copy, AS_BYTES)["records"] == read(source, AS_BYTES)["records"]

    for row in ({"value": 1, "value_base64": "AA=="}, {"key_base64": "AA=="}, {"topic": source, "value": "a"}):
        call("POST", records(copy), {"records": [row]}).problem(400, "invalid_request")


@case
def an_export_has_every_match_across_pages():
    name, count = topic(2, **KEEPS), 12_000
    write(name, [{"value": number, "timestamp": number, "partition": number % 2} for number in range(count)])
    for query, expected in {
        "": range(count),
        "?order=newest&limit=10001": range(count)[::-1][:10_001],
        "?filter=value%3E11000&partition=1": range(11_001, count, 2),
        "?text=absent": [],
    }.items():
        assert [row["value"] for row in lines(export(name, query))] == list(expected), query


@case
def records_that_a_filter_fails_on_are_not_left_out_silently():
    name, query = topic(), "?filter=value.amount%3E100"
    write(name, [{"value": value} for value in ({"amount": 200}, {"amount": None}, {}, None)])
    assert len(lines(export(name, query))) == 1
    write(name, [{"value": {"amount": "300"}}])
    assert "skip_errors" in call("GET", f"/api/v1/topics/{name}/export{query}").problem(400, "invalid_filter")["detail"]
    assert len(lines(export(name, f"{query}&skip_errors=true"))) == 1
    with Events(records(name, f"{query}&from=earliest")) as stream:
        pings = (json.loads(data) for event, data in iter(stream.next, (None, "")) if event == "ping")
        assert next(it for it in pings if it.get("filter_errors") == 4)["first_filter_error"]


@case
def text_in_a_csv_file_stays_text():
    name = topic()
    formulas = ["=1+1", "+1+1", "-1+1", "@SUM(A1)", "\t=1", "\rx", " =1"]
    harmless = ['a "b", c', "two\r\nlines", "é", 'a",=1']
    write(name, [{"key": text, "value": {"a": {"b": text}, "n": -1.5, "id": 2**63 - 1}} for text in formulas + harmless])
    text = export(name, "?format=csv&columns=a.b,n,id,=1").body.decode("utf-8-sig")
    rows = list(csv.DictReader(io.StringIO(text, newline=""), strict=True))
    expected = [f"'{text}" for text in formulas] + harmless
    assert [row["key"] for row in rows] == [row["value.a.b"] for row in rows] == expected, text
    assert [json.loads(row["value"])["a"]["b"] for row in rows] == formulas + harmless, text
    # A spreadsheet keeps only 15 digits of a number.
    assert (rows[0]["value.n"], rows[0]["value.id"], rows[0]["value.=1"]) == ("-1.5", f"'{2**63 - 1}", ""), rows[0]


@case
def a_csv_file_has_no_formula_with_either_separator():
    name = topic()
    texts = ["x;=1+1;y", 'x;"=1";y', "x; @a", "x\n+1", "\r=1"]
    write(name, [{"key": text, "value": {text: text}, "headers": [{"name": text, "value": text}]} for text in texts])

    for query in ("?format=csv", "?format=csv&values=true&with=key"):
        text = export(name, query).body.decode("utf-8-sig")
        for separator in ",;":
            cells = [cell for row in csv.reader(io.StringIO(text, newline=""), delimiter=separator) for cell in row]
            assert not any(cell.strip().startswith(tuple("=+-@")) for cell in cells), cells


@case
def a_column_can_be_named_as_in_a_filter():
    name = topic()
    write(name, [{"value": {"flights": 3, "value": {"nested": 4}}}])
    (row,) = csv.DictReader(export(name, "?format=csv&columns=value.flights,value.nested").text.splitlines())
    assert (row["value.flights"], row["value.value.nested"]) == ("3", "4"), row


@case
def a_read_as_ndjson_has_one_record_a_line_and_a_cursor():
    name, accept = topic(), {"accept": NDJSON}
    write(name, [{"value": text} for text in ["[1,\r\n2]", "3", "4"]], "?value_format=text")
    first = call("GET", records(name, "?limit=2"), headers=accept, ok=200)
    second = call("GET", records(name, f"?cursor={first.headers['x-next-cursor']}"), headers=accept, ok=200)
    assert [[row["value"] for row in lines(it)] for it in (first, second)] == [[[1, 2], 3], [4]]


@case
def one_record_is_read_by_its_offset_as_json_or_as_bytes():
    name = topic(2)
    path = f"/api/v1/topics/{name}/partitions/1/records"
    write(name, [{"key": "/w==", "value": encoded(data), "partition": 1} for data in AWKWARD], AS_BYTES)
    assert call("GET", f"{path}/{AWKWARD.index(b'plain')}", ok=200).json["value"] == "plain"
    assert call("GET", f"{path}/0?raw=key", ok=200).body == b"\xff"
    for offset, data in enumerate(AWKWARD[1:], 1):
        answer = call("GET", f"{path}/{offset}?raw=value", ok=200)
        assert (answer.body, answer.headers["content-type"]) == (data, "application/octet-stream")
    call("DELETE", records(name), {"partitions": [{"partition": 1, "before": 2}]}, ok=200)
    for offset in (1, len(AWKWARD), 1000):
        call("GET", f"{path}/{offset}").problem(404, "record_not_found")

"""Mistakes that must not pass in silence."""

import contextlib
import http.client
import json

from tests.clients.http.api import Events, call, case, connection, read, records, topic, values, write
from tests.harness import server


def recreate(name, count):
    call("DELETE", f"/api/v1/topics/{name}", ok=204)
    call("POST", "/api/v1/topics", {"name": name, "partitions": 1}, ok=201)
    write(name, [{"value": "new"}] * count)


@case
def dry_run_in_the_wrong_place_changes_nothing():
    name = topic()
    write(name, [{"value": 1}])
    for query in ("dry_run=true", "x=1&dryRun", "validate-only=1", "validate_only=true"):
        call("DELETE", f"/api/v1/topics/{name}?{query}").problem(400, "invalid_request")
        reset = {"to": "latest", "topic": name}
        call("POST", f"/api/v1/groups/{name}/reset?{query}", reset).problem(400, "invalid_request")
    assert values(read(name)) == [1]
    call("GET", f"/api/v1/groups/{name}", ok=404)
    call("POST", "/api/v1/topics?validate_only=true", {"name": f"{name}-2"}, ok=201)
    call("DELETE", f"/api/v1/topics/{name}?dry_run=false&_=1", ok=204)


@case
def event_stream_ends_when_its_topic_is_replaced():
    name = topic()
    write(name, [{"value": "old"}] * 5)
    with Events(records(name)) as stream:
        stream.records(5)
        recreate(name, 8)
        events = (stream.next()[0] for _ in range(8))
        assert next(event for event in events if event != "ping") == "error"


@case
def cursor_of_a_replaced_topic_is_refused():
    name, other = topic(), topic()
    for it in (name, other):
        write(it, [{"value": "old"}] * 5)
    # A node writes the full form of a cursor once it has seen that no other runs an earlier release.
    server.wait_for(lambda: "~" in read(name)["next"], "cursors name their topic")
    search = f"/api/v1/topics/{name}/search?order=oldest"
    cursor, of_search = read(name)["next"], call("GET", f"{search}&limit=2", ok=200).json["next"]
    call("GET", records(other, f"?cursor={cursor}")).problem(409, "topic_replaced")
    recreate(name, 8)
    for path in (records(name, f"?cursor={cursor}"), f"{search}&cursor={of_search}", f"/api/v1/topics/{name}/export?cursor={cursor}"):
        call("GET", path).problem(409, "topic_replaced")
    resumed = {"accept": "text/event-stream", "last-event-id": cursor}
    call("GET", records(name), headers=resumed).problem(409, "topic_replaced")
    assert values(read(name, "?cursor=*5")) == ["new"] * 3, "the cursors of earlier releases stay valid"


@case
def export_fails_when_its_topic_is_replaced():
    # The file is larger than the buffers of the connection, so the export is still running.
    name = topic()
    for _ in range(6):
        write(name, [{"value": "x" * 900_000}] * 8)
    with contextlib.closing(connection()) as download:
        download.request("GET", f"/api/v1/topics/{name}/export")
        response = download.getresponse()
        recreate(name, 60)
        try:
            response.read()
        except (http.client.IncompleteRead, ConnectionError):
            return
    raise AssertionError("the download looks complete")


@case
def export_names_a_filter_that_fails_on_every_record():
    name = topic()
    write(name, [{"value": {"amount": 1}}])
    answer = call("GET", f"/api/v1/topics/{name}/export?filter=value.amuont==1")
    assert "amuont" in answer.problem(400, "invalid_filter")["detail"]


@case
def latin_1_body_is_named():
    answer = call("POST", records(topic()), '{"records":[{"value":"café"}]}'.encode("latin-1"))
    assert "not UTF-8" in answer.problem(400, "malformed_json")["detail"]


@case
def client_that_reads_no_reports_while_it_sends_does_not_hang():
    # Each invalid line gets a report, and both directions exceed the buffers of the connection.
    body = b'{"value":1}\n' + (b"x" * 99 + b"\n") * 600_000
    answer = call("POST", records(topic()), body, {"content-type": "application/x-ndjson"}, ok=200)
    *reports, summary = answer.text.splitlines()
    summary = json.loads(summary)
    assert (summary["error"]["code"], summary["failed"]) == ("reports_not_read", len(reports) - 1), summary

"""Reading records as server-sent events."""

import itertools
import json

from tests.clients.http.api import Events, call, case, raw, read, records, topic, values, write


@case
def a_stream_brings_what_is_there_and_what_comes():
    name = topic(2)
    write(name, [{"value": index, "partition": index % 2} for index in range(4)])
    with Events(records(name)) as stream:
        headers = stream.answer.headers
        assert headers["content-type"] == "text/event-stream", headers["content-type"]
        assert headers["cache-control"] == "no-cache, no-transform" and headers["x-accel-buffering"] == "no"
        assert sorted(row["value"] for row in stream.records(4)) == [0, 1, 2, 3]
        raw(name, "9223372036854775807")
        assert stream.records(1)[0]["value"] == 9223372036854775807


@case
def a_stream_is_taken_up_again_after_the_last_event():
    name = topic(3)
    write(name, [{"value": index, "partition": index % 3} for index in range(300)])
    seen, last = [], None
    for _ in range(6):
        with Events(records(name), last) as stream:
            seen += [row["value"] for row in stream.records(50)]
            last = stream.last
    assert sorted(seen) == list(range(300)), f"{len(seen)} records, {len(set(seen))} different"
    with Events(records(name, "?partition=1&from=offset:98")) as stream:
        assert [row["value"] for row in stream.records(2)] == [295, 298]
        assert stream.last.partition("~")[0].removesuffix("@0") == "1:100", stream.last


@case
def line_breaks_in_stored_json_do_not_break_a_stream():
    name = topic()
    raw(name, '{\n "a": 1,\r\n "b": 2\n}')
    with Events(records(name)) as stream:
        assert stream.records(1)[0]["value"] == {"a": 1, "b": 2}


@case
def a_stream_from_outside_the_log_is_a_problem():
    name = topic()

    def refused(status, code, query="", last=None):
        headers = {"accept": "text/event-stream", **({"last-event-id": last} if last else {})}
        call("GET", records(name, query), headers=headers).problem(status, code)

    refused(416, "offset_out_of_range", "?from=offset:9")
    refused(416, "offset_out_of_range", last="*9")
    refused(400, "invalid_request", last="x")
    refused(400, "invalid_request", "?limit=3")


@case
def a_reader_who_takes_nothing_holds_up_nobody():
    name = topic()
    value = "x" * 200_000
    for _ in range(10):
        write(name, [{"value": value} for _ in range(20)])
    with Events(records(name)) as slow:
        assert len(read(name, "?limit=2")["records"]) == 2
        call("GET", "/health/ready", ok=200)
        assert len(slow.records(200)) == 200


@case
def a_stream_of_a_whole_topic_gets_its_added_partitions():
    name = topic(2)
    with Events(records(name, "?from=latest")) as stream:
        call("POST", f"/api/v1/topics/{name}/partitions", {"count": 4}, ok=204)
        write(name, [{"value": number, "partition": number % 4} for number in range(8)])

        # Pings would keep the connection's timeout from ending a wait for missing records.
        events = itertools.islice(iter(stream.next, (None, "")), 12)
        arrived = itertools.islice((json.loads(data)["value"] for event, data in events if event == "record"), 8)
        assert sorted(arrived) == list(range(8))

    assert read(name, f"?cursor={stream.last}")["records"] == []


@case
def a_cursor_behind_deleted_records_is_corrected_in_all_partitions():
    name = topic(3)
    write(name, [{"value": number, "partition": number % 3} for number in range(9)])
    call("DELETE", records(name), {"partitions": [{"partition": index, "before": 2} for index in (0, 2)]}, ok=200)

    for accept in ("application/json", "text/event-stream"):
        problem = call("GET", records(name, "?cursor=*1,1,0"), headers={"accept": accept}).problem(410, "offset_out_of_range")
        assert sorted(values(read(name, f"?cursor={problem['next']}"))) == [4, 6, 7, 8], problem

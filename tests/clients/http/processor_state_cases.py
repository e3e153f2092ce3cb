"""Reading the state of a processor, testing one before it is deployed, and specifications that cannot run."""

from tests.clients.http.api import call, case, write
from tests.clients.http.plugin_files import upload, upload_example
from tests.clients.http.processors import Processor, counting, everything, headers, send, source, specification
from tests.harness import server

TUMBLING = {"type": "tumbling", "size_ms": 10, "grace_ms": 100}


def places(page):
    return [(it.get("window_start"), it["key"], it["value"]) for it in page["entries"]]


@case
def state_is_read_by_key_by_range_and_page_by_page():
    events = source()
    with Processor(events, **counting(upload("window-aggregates"), TUMBLING, "final")) as counts:
        send(events, ("a", 1, 1), ("b", 1, 2), ("c", 1, 3), ("b", 1, 12), ("b", 1, 13))
        all_windows = [(0, "a", 1), (0, "b", 1), (0, "c", 1), (10, "b", 2)]
        assert places(counts.wait().state()) == all_windows and counts.described["stores"] == ["windows"]
        assert places(counts.state("?key=b")) == places(counts.state("?key=Yg%3D%3D&key_format=base64")) == all_windows[1::2]
        assert places(counts.state("?start=b&end=c")) == all_windows[1::2]
        first = counts.state("?limit=3")
        second = counts.state(f"?limit=3&cursor={first['cursor']}")
        assert (places(first) + places(second), second["cursor"]) == (all_windows, None)

        call("POST", f"{counts.path}/pause", {}, ok=200)
        server.wait_for(lambda: counts.status()["tasks"][0]["state"] == "paused", "the task is paused")
        assert places(counts.state()) == all_windows
        call("GET", f"{counts.path}/state?store=left").problem(404, "unknown_store")
        call("GET", f"{counts.path}/state?partition=1").problem(404, "unknown_partition")
        for query in ("limit=0", "limit=1001", "cursor=AAAA", "cursor=%21", "key=a&start=a", "key=%21&key_format=base64"):
            call("GET", f"{counts.path}/state?{query}").problem(400, "invalid_request")
    call("GET", f"{counts.path}/state").problem(404, "unknown_processor")


@case
def a_test_shows_results_state_and_rejections_and_writes_nothing():
    events, path = source(), "/api/v1/processors/http-untried"
    send(events, ("a", 1, 1), ("a", "text", 2), (None, 1, 3), ("a", 2, 200), ("a", 4, 5))
    wanted = specification(events, **counting(upload("window-aggregates"), TUMBLING, "final") | {"config": {"aggregate": "sum"}})
    tried = call("POST", f"{path}/test", wanted, ok=200).json
    assert [(it["topic"], it["window_end"], it["value"], it["offset"]) for it in tried["results"]] == [(wanted["output"], 10, 1, 3)]
    assert [(it["offset"], it["reason"]) for it in tried["rejections"]] == [(1, "the value is no number")]
    assert ([it["value"] for it in tried["late"]], places(tried["state"][0])) == ([4], [(200, "a", 2)])
    assert (tried["records"], tried["skipped"], tried["truncated"], tried["error"]) == (5, 2, False, None)
    call("GET", path).problem(404, "unknown_processor")
    call("GET", f"/api/v1/topics/{wanted['output']}", ok=404)

    newest = call("POST", f"{path}/test?limit=1", wanted | {"from": "latest"}, ok=200).json
    assert places(newest["state"][0]) == [(0, "a", 4)]
    words = specification(events, module=upload_example("split-words"))
    assert [it["key"] for it in call("POST", f"{path}/test?limit=2", words, ok=200).json["results"]] == ["1", "text"]
    table = source()
    send(table, ("a", "known", 0))
    lookup = specification(events, join={"type": "stream-table", "with": table, "kind": "inner"})
    assert [it["value"] for it in call("POST", f"{path}/test?limit=1", lookup, ok=200).json["results"]] == [[1, "known"]]
    call("POST", f"{path}/test?partition=1", wanted).problem(422, "unknown_topic")
    call("POST", f"{path}/test", wanted | {"config": {"aggregate": "median"}}).problem(422, "invalid_field")
    call("POST", f"{path}/test?limit=0", wanted).problem(400, "invalid_request")


@case
def a_specification_that_cannot_run_names_its_field():
    events, wider = source(), source(2)
    aggregator, transform = upload("window-aggregates"), upload_example("split-words")
    days = {"type": "calendar", "unit": "day", "time_zone": "Berlin", "grace_ms": 0}
    for field, fields in (
        ("module", {}),
        ("module", {"module": transform, "table": {}}),
        ("window", {"module": aggregator}),
        ("join", {"module": upload_example("json-pairs")}),
        ("window.time_zone", counting(aggregator, days)),
        ("emit", counting(aggregator, {"type": "global"}, "final")),
        ("time", {"table": {}, "time": "append"}),
        ("time", {"table": {}, "time": "field:"}),
        ("config", {"table": {}, "config": {"a": "b"}}),
        ("rekey", {"table": {}, "rekey": {"field": "a"}}),
        ("late_topic", {"module": transform, "late_topic": "http-late"}),
        ("extra_outputs", {"module": transform, "extra_outputs": [events]}),
        ("join.with", {"join": {"type": "table-table", "with": wider, "kind": "inner"}}),
        ("join.with", {"join": {"type": "table-table", "with": "http-absent", "kind": "inner"}}),
        ("join.grace_ms", {"join": {"type": "table-table", "with": events, "kind": "inner", "grace_ms": 1}}),
    ):
        answer = call("PUT", "/api/v1/processors/http-refused", specification(events, **fields), ok=422)
        assert answer.json["field"] == field, (fields, answer.text)
    with Processor(events, table={}) as table:
        changed = table.specification | {"table": None, "rekey": {"field": "a"}}
        call("PUT", table.path, changed).problem(409, "orphans_state")


@case
def every_kind_has_the_fields_of_an_aggregation():
    module, session = upload("window-aggregates"), {"type": "session", "gap_ms": 5, "grace_ms": 1}
    for fields, window in (
        ({"table": {}}, {"type": "none", "size_ms": 0, "grace_ms": 0}),
        (counting(module, session), session | {"size_ms": 0}),
        (counting(module, {"type": "global"}), {"type": "global", "size_ms": 0, "grace_ms": 0}),
    ):
        with Processor(source(), **fields) as processor:
            shown = processor.described
            assert (shown["module"], shown["window"], shown["emit"]) == (fields.get("module", ""), window, "update")
            assert call("PUT", processor.path, processor.specification | {"window": window}, ok=200).json["version"] == 1
            call("PUT", processor.path, processor.specification | {"window": window | {"size_ms": 1}}).problem(422, "invalid_field")


@case
def partitions_that_are_added_later_are_read_from_their_beginning():
    events = source()
    send(events, ("before", 0, 0))
    with Processor(events, table={}, **{"from": "latest"}) as table:
        for count, start in ((2, None), (3, "offset:2")):
            if start:
                call("POST", f"{table.path}/replay", {"from": start}, ok=200)
            table.wait()
            assert call("PUT", table.path, table.specification | {"from": start or "latest"}, ok=200).json["version"] == count - 1
            call("POST", f"{table.path}/pause", {}, ok=200)
            call("POST", f"/api/v1/topics/{events}/partitions", {"count": count}, ok=204)
            write(events, [{"key": f"new {count}", "value": n, "partition": count - 1} for n in range(2)] + [{"key": "old", "value": 1, "partition": 0}])
            call("POST", f"{table.path}/resume", {}, ok=200)
            assert [value for key, value in table.results() if key == f"new {count}"] == [0, 1]
        assert "before" not in dict(table.results())


@case
def a_large_record_survives_its_rejection_and_a_redrive_leaves_no_marks():
    events, large = source(**{"max.message.bytes": "3000000"}), "x" * 1_500_000
    with Processor(events, rekey={"field": "user"}, time="field:user") as rekey:
        send(events, ("a", {"user": "ann"}, 6), ("b", {"user": "bob", "text": large}, 7))
        _, letter = everything(rekey.wait().dead_letters)
        assert (letter["timestamp"], letter["value"]["text"] == large) == (7, True)
        call("PUT", rekey.path, rekey.specification | {"time": "record"}, ok=200)
        assert call("POST", f"{rekey.path}/redrive", {"limit": 1}, ok=200).json["sent"] == 1
        (result,) = everything(rekey.wait().output)
        assert (result["key"], headers(result)) == ("ann", {})


@case
def a_dead_letter_that_is_too_large_keeps_its_timestamp():
    events = source()
    with Processor(events, rekey={"field": "user"}, time="field:user") as rekey:
        call("PATCH", f"/api/v1/topics/{rekey.dead_letters}/configs", {"configs": {"max.message.bytes": 2000}}, ok=204)
        send(events, ("a", {"user": "ann", "text": "x" * 5000}, 6))
        (letter,) = everything(rekey.wait().dead_letters)
        assert (letter["timestamp"], letter["value"], "dead-letter.omitted" in headers(letter)) == (6, None, True)


@case
def a_task_says_what_it_waits_for():
    def wait_for_reason(text):
        server.wait_for(lambda: text in table.status()["tasks"][0].get("reason", ""), f"the reason is: {text}")

    events = source()
    with Processor(events, table={}, **{"from": "offset:1"}) as table:
        wait_for_reason(f"waiting for {events}-0 to reach offset 1")
        server.wait_for(lambda: table.status()["tasks"][0]["end_offset"] == 0, "the status has the real end")
        send(events, ("a", 1, 1), ("b", 2, 2))
        assert table.results() == [("b", 2)]
        call("DELETE", f"/api/v1/topics/{table.output}", ok=204)
        send(events, ("c", 3, 3))
        wait_for_reason("the topic does not exist; create it")
        call("PUT", table.path, table.specification, ok=200)
        assert table.results() == [("c", 3)]


@case
def a_shadow_with_older_settings_is_reported_and_a_test_checks_the_time_source():
    events = source()
    with Processor(events, table={}) as table:
        call("PUT", f"{table.path}/shadow", {}, ok=201)
        for time, differ in (("record", False), ("field:at", True)):
            call("PUT", table.path, table.specification | {"time": time}, ok=200)
            gaps = call("GET", f"{table.path}/shadow/comparison", ok=200).json["incomplete_because"]
            assert ("settings_differ" in gaps) == differ, gaps
        call("POST", f"{table.path}/test", table.specification | {"time": "append"}).problem(422, "invalid_field")


@case
def kept_state_cannot_become_an_output():
    events = source()
    kept = Processor(events, table={}).wait()
    call("DELETE", f"{kept.path}?keep_state=true", ok=204)
    changelog = f"{kept.name}-changelog"
    with Processor(events, table={}) as other:
        call("PUT", other.path, other.specification | {"output": changelog}).problem(422, "invalid_field")
        call("POST", f"{other.path}/replay", {"from": "earliest", "output": changelog}).problem(422, "invalid_field")
        call("DELETE", f"/api/v1/topics/{changelog}", ok=204)
        # An ordinary topic may have such a name.
        send(events, ("a", 1, 1))
        for _ in range(2):
            call("POST", f"{other.path}/replay", {"from": "earliest", "output": changelog}, ok=200)
            other.wait()
    call("DELETE", f"/api/v1/topics/{changelog}", ok=204)

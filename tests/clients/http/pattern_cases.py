"""Each pattern of stream processing, end to end. The node is killed in the middle of most cases."""

import collections
import time

from tests.clients.http.api import call, case, own_node, wait_ready, write
from tests.clients.http.plugin_files import upload, upload_example
from tests.clients.http.processors import Processor, counting, everything, headers, partitions, send, source, window
from tests.harness import server

HOUR = 3_600_000


def crash(node, *committed):
    """Kills the node once the given processors have committed, so that they repeat nothing."""
    for processor in committed:
        processor.wait()
    node.kill()
    node.start()
    wait_ready()


def last_by_window(processor):
    return {(start, end): value for start, end, _, value in processor.results()}


@case
def windows_count_the_same_events_differently_and_late_records_are_kept_apart():
    with own_node() as node:
        module, events = upload("window-aggregates"), source()
        tumbling, patient, hopping, sliding, session = (
            Processor(events, **counting(module, definition), **fields)
            for definition, fields in (
                ({"type": "tumbling", "size_ms": 5000, "grace_ms": 0}, {"late_topic": "too-late"}),
                ({"type": "tumbling", "size_ms": 5000, "grace_ms": 10_000}, {}),
                ({"type": "hopping", "size_ms": 5000, "advance_ms": 2000, "grace_ms": 0}, {}),
                ({"type": "sliding", "size_ms": 5000, "grace_ms": 0}, {}),
                ({"type": "session", "gap_ms": 3000, "grace_ms": 20_000}, {}),
            )
        )
        send(events, *(("k", 1, at) for at in (0, 3000, 5000)))
        crash(node, sliding, session)
        send(events, *(("k", 1, at) for at in (9000, 10_000, 14_000)))
        assert last_by_window(tumbling) == {(0, 5000): 2, (5000, 10_000): 2, (10_000, 15_000): 2}
        assert list(last_by_window(hopping).values()) == [2, 2, 1, 2, 2, 2, 1, 1]
        moved = last_by_window(sliding)
        assert [moved[end - 5000, end] for end in (5000, 9000, 10_000, 14_000)] == [3, 2, 3, 3], moved
        sessions = {bounds: count for bounds, count in last_by_window(session).items() if count}
        assert sessions == {(0, 5000): 3, (9000, 10_000): 2, (14_000, 14_000): 1}

        send(events, ("k", 1, 4000), ("k", 1, 7000))
        assert (last_by_window(patient)[0, 5000], patient.total("late")) == (3, 0)
        assert (last_by_window(tumbling)[0, 5000], tumbling.total("late")) == (2, 2)
        late = everything("too-late")[0]
        assert (late["timestamp"], headers(late)["late.offset"], headers(late)["late.topic"]) == (4000, "6", events)
        assert headers(late)["late.reason"] == "event time 4000 is 10000 ms behind stream time 14000"
        assert session.results()[-3:] == [(0, 5000, "k", None), (9000, 10_000, "k", None), (0, 10_000, "k", 7)]


@case
def each_source_of_time_gives_other_windows_and_zones_are_normalised():
    with own_node() as node:
        module, events = upload("window-aggregates"), source(**{"message.timestamp.type": "LogAppendTime"})
        instants = {"type": "tumbling", "size_ms": 1, "grace_ms": 0}
        days = {"type": "calendar", "unit": "day", "time_zone": "Europe/Berlin", "grace_ms": 0}
        created = Processor(events, **counting(module, days), time="field:at")
        # Both are on the day on which Berlin's clocks went back, which had 25 hours.
        send(events, ("k", {"at": "2024-10-26T18:00:00-04:00"}, 1))
        crash(node, created)
        send(events, ("k", {"at": "2024-10-28T07:59:59+09:00"}, 2), ("k", {"at": "soon"}, 3))
        midnight = 1_729_980_000_000
        assert last_by_window(created) == {(midnight, midnight + 25 * HOUR): 2}
        assert "not an RFC 3339 time" in headers(everything(created.dead_letters)[0])["dead-letter.reason"]

        appended_at = {row["timestamp"] for row in everything(events)}
        appended = Processor(events, **counting(module, instants), time="append")
        assert {start for start, _ in last_by_window(appended)} == appended_at
        server.wait_for(lambda: time.time() * 1000 > max(appended_at) + 1, "the clock has moved on")
        # No later record closes these windows. The clock does.
        processed = Processor(events, **counting(module, instants, "final"), time="processing")
        server.wait_for(lambda: sum(last_by_window(processed).values()) == 3, "the windows close")
        assert min(last_by_window(processed))[0] > max(appended_at)


@case
def an_idle_partition_closes_its_windows_only_on_request():
    module, events = upload("window-aggregates"), source()
    tumbling, session = {"type": "tumbling", "size_ms": 300, "grace_ms": 0}, {"type": "session", "gap_ms": 300, "grace_ms": 0}
    with (
        Processor(events, **counting(module, tumbling, "final")) as waiting,
        Processor(events, **counting(module, tumbling, "final"), idle_after_ms=50) as windows,
        Processor(events, **counting(module, session, "final"), idle_after_ms=50) as sessions,
    ):
        send(events, ("k", 1, 10))
        server.wait_for(lambda: windows.results() and sessions.results(), "the windows close")
        assert (windows.results(), sessions.results()) == ([(0, 300, "k", 1)], [(10, 10, "k", 1)])
        assert waiting.results() == []


@case
def tables_and_joins_keep_their_state():
    with own_node() as node:
        changes, events = source(2), source(2)
        table = Processor(changes, table={})
        lookup = Processor(events, join={"type": "stream-table", "with": changes, "kind": "left"})
        near = {"type": "stream-stream", "with": changes, "kind": "inner", "before_ms": 10, "after_ms": 10, "grace_ms": 99}
        pairs = Processor(events, join=near, module=upload_example("json-pairs"))
        tables = Processor(events, join={"type": "table-table", "with": changes, "kind": "inner"})
        send(changes, ("a", 1, 0), ("b", 2, 1))
        send(events, ("a", "first", 5))
        crash(node, table, lookup, pairs, tables)
        send(changes, ("a", 3, 30), ("b", None, 31))
        send(events, ("a", "second", 35), ("b", "third", 36))

        assert [(it["key"], it["value"]) for it in table.wait().state("?key=a")["entries"]] == [("a", 3)]
        assert table.state("?key=b")["entries"] == [] and len(table.results()) == 4
        assert sorted(lookup.results(), key=str) == [("a", ["first", 1]), ("a", ["second", 3]), ("b", ["third", None])]
        assert pairs.results() == [("a", ["first", 1]), ("a", ["second", 3])]
        assert tables.results() == [("a", ["first", 1]), ("a", ["first", 3]), ("a", ["second", 3])]
        assert lookup.total("lag") == 0

        call("POST", f"/api/v1/topics/{changes}/partitions", {"count": 3}, ok=204)
        server.wait_for(lambda: {it["state"] for it in lookup.status()["tasks"]} == {"stopped"}, "the join notices that its sides differ")
        assert lookup.status()["state"] == "failed"
        assert any("same number of partitions" in task.get("reason", "") for task in lookup.status()["tasks"])
        assert [entry["value"] for entry in lookup.state("?key=a")["entries"]] == [3]
        call("POST", f"/api/v1/topics/{events}/partitions", {"count": 3}, ok=204)
        moved = "had 2 partitions and now have 3"
        server.wait_for(
            lambda: [moved in task.get("reason", "") for task in lookup.status()["tasks"]] == [True] * 3,
            "every task notices that the keys have moved",
        )
        call("PUT", tables.path, tables.specification, ok=200)
        call("DELETE", f"{tables.path}?keep_state=true", ok=204)
        call("PUT", tables.path, tables.specification).problem(409, "orphans_state")
        call("POST", f"{lookup.path}/replay", {"from": "latest"}, ok=200)
        server.wait_for(lambda: {task["state"] for task in lookup.status()["tasks"]} == {"running"}, "the replay begins")

        call("DELETE", f"/api/v1/topics/{changes}", ok=204)
        server.wait_for(lambda: {task["state"] for task in table.status()["tasks"]} == {"stopped"}, "the table notices the deletion")
        call("GET", f"{table.path}/state").problem(409, "task_failed")


@case
def sliding_windows_and_sessions_emit_by_interval():
    with own_node() as node:
        module, events = upload("window-aggregates"), source()
        sliding, session = (
            Processor(events, **counting(module, definition, "interval"), emit_interval_ms=HOUR)
            for definition in ({"type": "sliding", "size_ms": 10, "grace_ms": 0}, {"type": "session", "gap_ms": 10, "grace_ms": 0})
        )
        send(events, *(("k", 1, at) for at in (10, 10, 10)))
        assert sliding.results() == session.results() == []
        crash(node, sliding, session)
        send(events, ("k", 1, 15), ("k", 1, 15))
        for processor in (sliding, session):
            call("POST", f"{processor.wait().path}/pause", {}, ok=200)
            server.wait_for(lambda it=processor: it.status()["tasks"][0]["state"] == "paused", "the task has paused")
            call("POST", f"{processor.path}/resume", {}, ok=200)
        assert sliding.results() == [(0, 10, "k", 3), (5, 15, "k", 5), (11, 21, "k", 2)]
        assert session.results() == [(10, 10, "k", 3), (10, 10, "k", None), (10, 15, "k", 5)]


@case
def a_running_total_continues_after_a_crash_and_a_rekey_makes_it_complete():
    with own_node() as node:
        clicks = source(3)
        rekey = Processor(clicks, rekey={"field": "user"})
        fields = counting(upload("window-aggregates"), {"type": "global"}, "interval", emit_interval_ms=20)
        # The smallest cache and long keys, so that many are on disk.
        totals = Processor(rekey.output, **fields, cache_bytes=65536)
        for _ in range(2):
            send(clicks, *((f"page-{number}", {"user": f"{number % 1000:u>200}"}, number) for number in range(2000)))
            crash(node, rekey)
        totals.wait()
        expected = {f"{number:u>200}": 4 for number in range(1000)}
        assert sum(it["end"] for it in partitions(rekey.output)) == 4000
        pages = (totals.state(f"?partition={partition}&limit=1000") for partition in range(3))
        assert {it["key"]: it["value"] for page in pages for it in page["entries"]} == expected
        server.wait_for(lambda: dict(totals.results()) == expected, "the last updates")


@case
def a_backlog_that_a_rekey_copies_has_no_late_records():
    orders, minutes, start = source(3), {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}, 1_500_000_000_000
    for partition in range(3):
        write(orders, [{"value": {"country": "fr", "at": start + minute * 60_000}, "partition": partition} for minute in range(50)])
    fields = counting(upload("window-aggregates"), minutes, emit="final", time="field:at")
    with Processor(orders, rekey={"field": "country"}) as rekey, Processor(rekey.output, **fields) as totals:
        server.wait_for(lambda: len(totals.results()) == 49, "all windows but the last have closed")
        assert ({value for *_, value in totals.results()}, totals.total("late")) == ({3}, 0)


@case
def a_transform_filters_routes_and_rejects_and_keeps_the_order_of_each_key():
    with own_node() as node:
        logs, config = source(3), {"text": "ERROR", "others": "route"}
        router = Processor(logs, module=upload_example("route-by-text"), config=config, extra_outputs=["others"])
        upper = Processor(router.output, module=upload_example("typed-upper-case"))
        rows = [(f"key-{number % 7}", f"{'INFO' if number % 3 else 'ERROR'} line {number}", number) for number in range(600)]
        send(logs, *rows[:300])
        crash(node)
        send(logs, *rows[300:])
        write(logs, [{"key": "empty", "value": None}, {"key": "traced", "value": "ERROR", "timestamp": 9, "headers": [{"name": "trace", "value": "7"}]}])
        router.wait()
        upper.wait()

        def by_key(found):
            """A crash can repeat records. Their first copies are in order."""
            groups = collections.defaultdict(list)
            for key, value, timestamp in dict.fromkeys(found):
                groups[key].append((value, timestamp))
            return groups

        def written(name):
            return by_key((row["key"], row["value"], row["timestamp"]) for row in everything(name))

        errors = [row for row in rows if "ERROR" in row[1]] + [("traced", "ERROR", 9)]
        assert written(router.output) == by_key(errors)
        assert written("others") == by_key(row for row in rows if "INFO" in row[1])
        assert written(upper.output) == by_key((key, value.upper(), at) for key, value, at in errors)
        assert [headers(row) for row in everything(upper.output) if row["key"] == "traced"] == [{"trace": "7"}]
        assert [row["key"] for row in everything(router.dead_letters)] == ["empty"]
        assert not any(window(row) for row in everything(router.output))


@case
def the_stores_and_timers_of_a_transform_survive_a_crash():
    with own_node() as node:
        events = source()
        unique = Processor(events, module=upload_example("deduplicate"), config={"within_ms": "100"})
        send(events, ("a", 1, 0), ("a", 2, 10), ("b", 3, 60))
        crash(node, unique)
        send(events, ("a", 4, 99), ("c", 5, 100), ("a", 6, 101), ("b", 7, 102))
        assert unique.results() == [("a", 1), ("b", 3), ("c", 5), ("a", 6)]
        assert [it["key"] for it in unique.state()["entries"]] == ["a", "b", "c"]

"""Processors with the guarantee `exactly_once`."""

import contextlib
import json

from tests.clients.http.api import call, case, own_node, read, wait_ready
from tests.clients.http.plugin_files import upload, upload_example
from tests.clients.http.processors import Processor, counting, send, source, window
from tests.harness import server

EXACT = {"guarantee": "exactly_once"}
TOTAL = {"type": "global"}
# The window cases are fed in this many parts, and the node is killed after each.
PARTS = 13


def committed(name):
    return read(name, "?from=earliest&limit=10000")["records"]


def values(processor):
    return [row["value"] for row in committed(processor.wait().output)]


def crash(node):
    node.kill()
    node.start()
    wait_ready()


@case
def the_guarantee_is_kept_when_omitted_and_a_change_keeps_the_state():
    events = source()
    with Processor(events, **counting(upload("window-aggregates"), TOTAL)) as totals:
        assert totals.described["guarantee"] == "at_least_once"
        changes = [(EXACT, "exactly_once", 2), ({}, "exactly_once", 2), ({"guarantee": "at_least_once"}, "at_least_once", 3)]
        for fields, guarantee, version in changes:
            send(events, ("a", 1, 1))
            changed = call("PUT", totals.path, totals.specification | fields, ok=200).json
            assert (changed["guarantee"], changed["version"]) == (guarantee, version)
            send(events, ("a", 1, 1))
        assert values(totals) == [1, 2, 3, 4, 5, 6]
        refused = call("PUT", totals.path, totals.specification | {"guarantee": "at_most_once"}, ok=422)
        assert refused.json["field"] == "guarantee"


@case
def a_shadow_and_a_replay_keep_the_guarantee():
    events = source()
    with Processor(events, **counting(upload("window-aggregates"), TOTAL), **EXACT) as totals:
        for _ in range(3):
            send(events, ("a", 1, 1))
            totals.wait()
        call("PUT", f"{totals.path}/shadow", {}, ok=201)
        assert call("GET", f"{totals.path}-shadow", ok=200).json["guarantee"] == "exactly_once"

        def comparison():
            return call("GET", f"{totals.path}/shadow/comparison", ok=200).json

        server.wait_for(lambda: comparison()["complete"], "the shadow has caught up")
        assert [comparison()[it] for it in ("same", "changed", "missing", "extra")] == [3, 0, 0, 0]
        totals.output = source()
        replayed = call("POST", f"{totals.path}/replay", {"from": "earliest", "output": totals.output}, ok=200).json
        assert (replayed["guarantee"], values(totals)) == ("exactly_once", [1, 2, 3])


@case
def the_count_of_rejected_results_is_committed_with_them():
    with own_node() as node:
        events, small = source(), source(**{"max.message.bytes": "1000"})
        with Processor(events, output=small, rekey={"field": ""}, commit_interval_ms=3_600_000, **EXACT) as copy:
            send(events, ("a", 1, 1), ("a", "x" * 2000, 1), ("a", 3, 1))
            server.wait_for(lambda: committed(copy.dead_letters), "the dead letter is committed")
            crash(node)
            [fault] = copy.wait().settled["faults"]
            assert fault["code"] == "rejected_results" and fault["detail"].startswith("1 of the results for the last 3 records"), fault


@case
def the_lag_grows_while_the_output_is_missing():
    events, output = source(), source()
    with Processor(events, output=output, rekey={"field": ""}) as copy:
        call("DELETE", f"/api/v1/topics/{output}", ok=204)
        send(events, ("a", 1, 1))
        server.wait_for(lambda: copy.status()["state"] == "backing_off", "the task waits for its output")
        server.wait_for(lambda: f"{copy.name} is retrying" in call("GET", "/api/v1/cluster/health").text, "health shows it")
        send(events, *[("a", 1, 1)] * 9)
        server.wait_for(lambda: copy.total("lag") == 10, "the lag includes the later records")


@case
def a_result_that_its_topic_rejects_becomes_a_dead_letter_of_the_same_transaction():
    events, small = source(), source(**{"max.message.bytes": "1000"})
    with Processor(events, output=small, rekey={"field": ""}, **EXACT) as copy:
        send(events, ("a", 1, 1), ("a", "x" * 2000, 1), ("a", 3, 1))
        assert values(copy) == [1, 3]
        assert [row["value"] for row in committed(copy.dead_letters)] == ["x" * 2000]


@case
def markers_do_not_count_as_dead_letters():
    events = source()
    with Processor(events, **counting(upload("window-aggregates"), TOTAL), time="field:at", **EXACT) as totals:
        for _ in range(3):
            send(events, ("a", {"at": "never"}, 1))
            totals.wait()

        def pending():
            return call("GET", f"{totals.path}/rejections", ok=200).json["pending"]

        def redrive(limit):
            done = call("POST", f"{totals.path}/redrive", {"limit": limit}, ok=200).json
            return done["sent"], done["remaining"]

        assert pending() == 3
        call("PUT", totals.path, totals.specification | {"time": "record"}, ok=200)
        assert (redrive(1), redrive(2), pending()) == ((1, 2), (2, 0), 0)
        assert values(totals) == [1, 2, 3]


@case
def a_count_behind_a_rekey_is_exact_after_kills():
    with own_node() as node:
        orders, users, rounds = source(3), [f"user-{number}" for number in range(5)], 4
        with (
            Processor(orders, rekey={"field": "user"}, **EXACT) as rekey,
            Processor(rekey.output, **counting(upload("window-aggregates"), TOTAL), **EXACT) as totals,
        ):
            for _ in range(rounds):
                rekey.wait()
                # Output that follows a commit so soon stays in an open transaction for a while.
                for batch in range(5):
                    send(orders, *[(f"order-{batch}-{user}", {"user": user}, 1000) for user in users])
                crash(node)
            assert len(values(rekey)) == rounds * 5 * len(users)
            results = committed(totals.wait().output)
            for user in users:
                assert [row["value"] for row in results if row["key"] == user] == list(range(1, rounds * 5 + 1))
            for status in (rekey.status(), totals.status()):
                assert not {"repeated_after_crash", "upstream_fault"} & {it["code"] for it in status["warnings"]}, status
                assert all(task["lag"] == 0 and "repeated_from" not in task for task in status["tasks"]), status


def given(**fields):
    return {name: value for name, value in fields.items() if value is not None}


def case_processor(recorded, module, guarantee):
    """The processor of a window case, or None if the case needs two, has invalid times, or is too long for a join."""
    operator, parameter, rows = recorded["operator"], recorded["params"].get, recorded["input"]
    grace, history = parameter("grace_ms", 0), parameter("versioned_history_ms")
    if min(row["timestamp"] for row in rows) < 0:
        return None
    if operator in ("tumbling", "hopping", "sliding", "session"):
        sizes = given(**{name: parameter(name) for name in ("size_ms", "advance_ms", "gap_ms")})
        fields = {
            "module": module,
            "config": given(**{name: parameter(name) for name in ("aggregate", "value_field", "rekey_field")}),
            "window": {"type": operator, "grace_ms": grace, **sizes},
            "emit": parameter("emit").removesuffix("_suppress"),
        }
    elif operator == "table":
        fields = {"table": {}}
    elif operator.endswith("_join") and len(rows) <= PARTS:
        reach = given(before_ms=parameter("before_ms"), after_ms=parameter("after_ms"), history_ms=history)
        kind = operator.removesuffix("_join").replace("_", "-")
        fields = {"join": {"type": kind, "kind": parameter("join"), "with": source(), "grace_ms": grace, **reach}}
    else:
        return None
    return Processor(source(), commit_interval_ms=50, guarantee=guarantee, **fields)


def window_case_results(guarantee, after_each_part):
    module, running = upload_example("window-aggregates"), {}
    with contextlib.ExitStack() as stack:
        for path in sorted((server.TESTS / "cases/windows").glob("*.json")):
            recorded = json.loads(path.read_text())
            if processor := case_processor(recorded, module, guarantee):
                running[path.stem] = stack.enter_context(processor), recorded["input"]
        for part in range(PARTS):
            for processor, rows in running.values():
                for row in rows[part * len(rows) // PARTS : (part + 1) * len(rows) // PARTS]:
                    side = row.get("topic") in ("right", "table")
                    send(processor.inputs[side], (row.get("key"), row.get("value"), row["timestamp"]))
            after_each_part()
            # The order in which a join gets its two sides must be that of the case.
            for processor, _ in running.values():
                processor.wait()
        return {
            name: [(*window(row), row["key"], row["value"], row["timestamp"]) for row in committed(processor.output)]
            for name, (processor, _) in running.items()
        }


@case
def the_window_cases_give_the_same_results_with_kills_as_without():
    with own_node() as node:
        expected = window_case_results("at_least_once", lambda: None)
        assert sum(map(bool, expected.values())) > 30, expected
        for name, results in window_case_results("exactly_once", lambda: crash(node)).items():
            assert results == expected[name], (name, results, expected[name])

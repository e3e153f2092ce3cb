"""`close-windows` on one node, and the topics for the results of a file. The crate `pipeline` tests each kind of step."""

import concurrent.futures
import contextlib
import time

from tests.clients.http.api import KEEPS, TOPICS, call, case, read, topic, write
from tests.clients.http.pipeline_api_cases import configs_of, millstream, new_name, settled
from tests.clients.http.raw_transactions import raw_producer
from tests.harness.cluster import until

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
START_MS = 16_000 * DAY_MS
FOR_A_FILE = KEEPS | {"segment.ms": "31536000000000"}


def aggregate(name, size, total="count()"):
    return {"aggregate": {"name": name, "window": {"type": "tumbling", "size": size}, "emit": "final", "fields": {"n": total}}}


@contextlib.contextmanager
def pipeline(source, steps, **fields):
    """Yields its name, which is also that of its output."""
    name = new_name()
    call("PUT", f"/api/v1/pipelines/{name}", {"from": source, "steps": steps, "to": name, **fields}, ok=201)
    TOPICS.append(name)
    try:
        yield name
    finally:
        call("DELETE", f"/api/v1/pipelines/{name}")


def post(name, verb, ok=None):
    return call("POST", f"/api/v1/pipelines/{name}/{verb}", {}, ok=ok)


def status(name):
    return call("GET", f"/api/v1/pipelines/{name}/status", ok=200).json


def visit(source, hours, partition=0):
    write(source, [{"key": "a", "value": 1, "timestamp": START_MS + hour * HOUR_MS, "partition": partition} for hour in hours])


def results(name):
    """They are read once, so an answer that comes too early fails the test."""
    return [record["value"]["n"] for record in read(name, "?from=earliest")["records"]]


@case
def closing_gives_the_last_results_of_every_step_once():
    steps = [{"key": "key"}, aggregate("hours", "1h"), aggregate("days", "1d", "sum(value.n)")]
    for guarantee in ("exactly_once", "at_least_once"):
        source = topic(3, **KEEPS)
        visit(source, range(30))
        visit(source, [1, 2], partition=1)
        with pipeline(source, steps, guarantee=guarantee) as name:
            for _ in range(2):
                assert post(name, "close-windows", ok=200).json == {"warnings": []}
                assert results(name) == [26, 6]
            closed = status(name)
            assert not any(step["waiting"] or step["late"] for step in closed["steps"]), closed

            visit(source, [29, 48, 49], partition=2)
            [warning] = post(name, "close-windows", ok=200).json["warnings"]
            assert "lack records: 1 late;" in warning, warning
            assert results(name) == [26, 6, 2]
            assert [step["late"] for step in status(name)["steps"]] == [0, 1, 0]
            assert "`close-windows` has closed" in millstream("pipeline", "status", name)[0]


@case
def closing_warns_of_rows_that_are_not_in_the_results():
    source = topic(**KEEPS)
    write(source, [{"key": key, "value": value, "timestamp": START_MS} for key, value in [("a", 5), ("a", "$8"), (None, 1)]])
    with pipeline(source, [aggregate("days", "1d", "sum(value)")]) as name:
        said = "".join(millstream("pipeline", "close-windows", name))
        assert "lack records: 2 rejected;" in said and results(name) == [5], said

    source = topic(**KEEPS)
    visit(source, [0])
    for kind, expected in [("inner", ["1 dropped by a join"]), ("left", [])]:
        join = {"topic": topic(**KEEPS), "type": "stream-table", "kind": kind, "as": "other"}
        with pipeline(source, [{"map": {"n": "value"}}, {"join": join}]) as name:
            warnings = post(name, "close-windows", ok=200).json["warnings"]
            assert [warning.split(": ")[1].split(";")[0] for warning in warnings] == expected, warnings


@case
def an_added_partition_ignores_an_earlier_request_and_takes_part_in_the_next():
    source = topic(**KEEPS)
    visit(source, [0])
    with pipeline(source, [{"key": "key"}, aggregate("days", "1d")]) as name:
        post(name, "close-windows", ok=200)
        call("POST", f"/api/v1/topics/{source}/partitions", {"count": 2})
        visit(source, [24, 25], partition=1)
        post(name, "close-windows", ok=200)
        assert results(name) == [1, 2]


@case
def the_status_names_the_command_and_a_replay_opens_the_windows_again():
    source = topic(**KEEPS)
    visit(source, [0, 1])
    with pipeline(source, [aggregate("days", "1d")]) as name:
        for earlier in ([], [2]):
            settled(name)
            assert f"`millstream pipeline close-windows {name}`" in millstream("pipeline", "status", name)[0]
            assert results(name) == earlier

            assert millstream("pipeline", "close-windows", name) == ("", f"{name} has closed its windows\n")
            assert results(name) == [*earlier, 2]
            assert "close-windows" not in millstream("pipeline", "status", name)[0]
            post(name, "replay", ok=200)


@case
def a_window_that_ends_in_the_future_gets_its_result_past_the_rules_of_the_output():
    source = topic()
    write(source, [{"key": "a", "value": 1}])
    with pipeline(source, [aggregate("years", "365d")]) as name:
        post(name, "close-windows", ok=200)
        [result] = read(name, "?from=earliest")["records"]
        assert result["timestamp"] < time.time() * 1000 + HOUR_MS, result


@case
def a_pipeline_that_does_not_run_closes_nothing_and_says_so():
    post("missing", "close-windows").problem(404, "unknown_pipeline")
    source = topic(**KEEPS)
    visit(source, [0])
    with pipeline(source, [aggregate("days", "1d")]) as name:
        # The request waits for an open transaction, until a pause withdraws it.
        with concurrent.futures.ThreadPoolExecutor() as pool, raw_producer() as producer:
            producer.write(source, 1)
            answer = pool.submit(post, name, "close-windows")
            until(lambda: "closing_windows" in str(status(name)["warnings"]), "the request is stored")
            post(name, "pause", ok=200)
            answer.result().problem(409, "not_running")
        assert f"pipeline resume {name}" in millstream("pipeline", "close-windows", name, code=1)[1]

        post(name, "resume", ok=200)
        visit(source, [1, 24])
        settled(name)
        assert results(name) == [2]

        call("DELETE", f"/api/v1/topics/{source}", ok=204)
        until(lambda: status(name)["state"] == "failed", "the pipeline has failed")
        assert "has failed" in post(name, "close-windows").problem(409, "not_running")["detail"]


@case
def closing_waits_for_a_pipeline_upstream_and_names_its_open_windows():
    source = topic(2, **KEEPS)
    with pipeline(source, [aggregate("hours", "1h")]) as first, pipeline(first, [aggregate("days", "1d")]) as second:
        post(first, "pause", ok=200)
        stage = f"/api/v1/processors/{first}.hours/status"
        until(lambda: {task["state"] for task in call("GET", stage).json["tasks"]} == {"paused"}, "its tasks are paused")
        visit(source, range(25))
        assert first in post(second, "close-windows").problem(409, "not_running")["detail"]

        post(first, "resume", ok=200)
        [warning] = post(second, "close-windows", ok=200).json["warnings"]
        assert f"pipeline {first} still holds back results" in warning and results(second) == [24]

        post(first, "close-windows", ok=200)
        assert post(second, "close-windows", ok=200).json["warnings"] == []
        assert results(second) == [24, 1]


@case
def the_topics_for_old_results_keep_them_in_large_segments():
    steps = [{"key": "key"}, aggregate("days", "1d")]
    for source, fields in ((topic(**FOR_A_FILE), {}), (topic(), {"time": "value.at"})):
        with pipeline(source, steps, **fields) as name:
            for created in (name, f"{name}.days.repartition", f"{name}.days-dead-letter"):
                configs = configs_of(created)
                assert (configs["retention.ms"], configs["segment.ms"]) == ("-1", FOR_A_FILE["segment.ms"]), created


@case
def a_declared_output_keeps_old_results_unless_it_has_a_retention_of_its_own():
    source, name = topic(**FOR_A_FILE), new_name()

    def plan(configs):
        text = f"topics:\n  {name}: {{ partitions: 1{configs} }}\npipelines:\n  {name}:\n"
        text += f"    from: {source}\n    steps:\n      - filter: size > 0\n    to: {name}\n"
        planned = call("POST", "/api/v1/pipeline-plan", {"text": text}, ok=200).json
        return planned["topics"][0]["configs"], planned["pipelines"][0]["warnings"]

    assert plan("") == (FOR_A_FILE | {"retention.ms": "-1"}, [])
    configs, [warning] = plan(", configs: { retention.ms: 1000 }")
    assert configs == {"retention.ms": "1000"} and f"topic alter {name} --set retention.ms=-1" in warning

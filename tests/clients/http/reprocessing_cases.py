"""Replays, shadows, upgrades and rollbacks of processors."""

import concurrent.futures
import contextlib
import http.client

from tests.clients.http.api import KEEPS, call, case, own_node, read, topic, values, wait_ready, write
from tests.clients.http.plugin_files import upload
from tests.harness import server
from tests.harness.cluster import until, until_equal

WINDOW_MS = 60_000


class Sums:
    """Adds up one field for each key and window."""

    def __init__(self, partitions=1, **fields):
        self.input, self.name = topic(partitions, **KEEPS), topic(partitions, **KEEPS)
        self.path = f"/api/v1/processors/{self.name}"
        self.spec = {"module": upload("window-aggregates"), "input": self.input, "from": "earliest", "emit": "update"}
        self.spec |= {"output": self.name, "window": {"type": "tumbling", "size_ms": WINDOW_MS, "grace_ms": 0}, **fields}
        self.deploy("a")

    def deploy(self, field, **fields):
        return self.call("PUT", "", self.spec | {"config": config(field), **fields}).json

    def call(self, method, route, body=None, ok=None):
        return call(method, self.path + route, body, ok=ok)

    def write(self, *rows, start=0):
        write(self.input, [{"key": "k", "value": row, "timestamp": time} for time, row in enumerate(rows, start)])
        self.catch_up()

    def catch_up(self):
        until_equal(ends(self.input), lambda: [it["position"] for it in self.tasks()], "the positions")

    def tasks(self):
        return self.call("GET", "/status", ok=200).json["tasks"]

    def replay(self, start="earliest", **fields):
        replayed = self.call("POST", "/replay", {"from": start, **fields}, ok=200).json
        self.catch_up()
        return replayed

    def compare(self, query=""):
        return self.call("GET", f"/shadow/comparison{query}", ok=200).json

    def compared(self, query=""):
        return until(lambda: self.compare(query), "the comparison is complete", lambda it: it["complete"])


def config(field):
    return {"aggregate": "sum", "value_field": field}


def ends(name):
    return [it["end"] for it in call("GET", f"/api/v1/topics/{name}", ok=200).json["partitions"]]


def counts(comparison):
    return [comparison[kind] for kind in ("same", "changed", "missing", "extra")]


def topics_of(prefix):
    return [it["name"] for it in call("GET", "/api/v1/topics").json["topics"] if it["name"].startswith(prefix)]


def results(name):
    """Everything but the offsets, in the order of each partition."""
    found, query = [], "from=earliest"
    while (page := read(name, f"?limit=10000&{query}"))["records"]:
        found += page["records"]
        query = f"cursor={page['next']}"
    found.sort(key=lambda it: (it["partition"], it["offset"]))
    return [(it["partition"], it["key"], it["timestamp"], it["value"], str(it["headers"])) for it in found]


@case
def a_replay_discards_the_state_and_starts_where_it_is_told():
    with own_node():
        sums = Sums()
        sums.write({"a": 1}, {"a": 2}, {"b": 0}, {"a": 4})
        first = results(sums.name)
        for body in ({}, {"from": "never"}, {"from": "earliest", "output": sums.input}):
            sums.call("POST", "/replay", body).problem(422, "invalid_field")
        assert (sums.call("GET", "").json["version"], sums.tasks()[0]["processed"]) == (1, 4)

        sums.call("POST", "/pause", {}, ok=200)
        assert sums.replay()["version"] == 2
        assert results(sums.name) == first * 2 and sums.tasks()[0]["processed"] == 4
        assert sums.call("GET", "/rejections").json["pending"] == 1
        for start, output, expected in (("offset:1", "x", [2, 6]), ("time:3", "y", [4]), ("latest", "z", [])):
            assert sums.replay(start, output=output)["output"] == output
            assert values(read(output)) == expected
        sums.write({"a": 8}, start=9)
        assert (values(read("z")), results(sums.name)) == ([8], first * 2)


@case
def a_replay_gives_the_same_results_although_the_node_is_killed():
    with own_node() as node:
        sums = Sums(2, commit_interval_ms=0)
        for start in range(0, 20_000, 5_000):
            numbers = range(start, start + 5_000)
            write(sums.input, [{"key": f"k{n % 50}", "value": {"a": n}, "timestamp": n * 100} for n in numbers])
        sums.catch_up()
        expected = results(sums.name)
        sums.replay(output="calm")
        assert len(expected) == 20_000 and results("calm") == expected

        def kill_when(condition, output):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                request = pool.submit(sums.call, "POST", "/replay", {"from": "earliest", "output": output})
                server.wait_for(condition, "the moment to kill the node")
                node.kill()
                with contextlib.suppress(OSError, http.client.HTTPException):
                    request.result()
            node.start()
            wait_ready()

        # During the request, which is then repeated.
        kill_when(lambda: sums.call("GET", "").json["version"] == 3, "interrupted")
        sums.replay(output="repeated")
        assert results("repeated") == expected
        # During the processing. Results since the last commit are written again.
        kill_when(lambda: topics_of("killed") and sum(it or 0 for it in ends("killed")), "killed")
        sums.catch_up()
        assert list(dict.fromkeys(results("killed"))) == expected


@case
def a_shadow_is_compared_promoted_and_rolled_back():
    with own_node():
        sums = Sums()
        sums.write({"a": 1, "b": 1}, {"a": 2, "b": 5}, {"a": 3}, {"b": 4}, {"b": 0})
        for method, route in (("GET", ""), ("DELETE", ""), ("GET", "/comparison"), ("POST", "/promote")):
            sums.call(method, f"/shadow{route}", {} if method == "POST" else None).problem(404, "no_shadow")
        sums.call("PUT", "/shadow", {}, ok=201)
        assert counts(sums.compared()) == [3, 0, 0, 0]
        sums.call("PUT", "/shadow", {"config": {"aggregate": "none"}}).problem(422, "invalid_field")
        for _ in range(2):
            shadow = sums.call("PUT", "/shadow", {"config": config("b")}, ok=200).json
            found = sums.compared()
            assert (counts(found), values(read(shadow["output"]))) == ([1, 1, 1, 2], [1, 6, 10, 10]), found
        assert shadow["shadow_of"] == sums.name and sums.call("GET", "/shadow").json["name"] == shadow["name"]
        changed, missing, *extra = found["examples"]
        assert (changed["processor"]["value"], changed["shadow"]["value"], changed["window_end"]) == ("3", "6", WINDOW_MS)
        assert (missing["kind"], missing["shadow"], [it["kind"] for it in extra]) == ("missing", None, ["extra"] * 2)
        assert counts(sums.compared("?since=1&until=4")) == [0, 1, 1, 1]
        assert sums.compare("?limit=3")["incomplete_because"] == ["limit_reached"]
        assert changed["changed_headers"] == []

        own = f"/api/v1/processors/{shadow['name']}"
        call("PUT", own, sums.spec | {"config": config("a")}).problem(409, "is_shadow")
        call("POST", f"{own}/replay", {"from": "earliest"}).problem(409, "is_shadow")
        call("POST", f"{own}/pause", {}, ok=200)
        until_equal("paused", lambda: call("GET", f"{own}/status").json["tasks"][0]["state"], "the shadow's state")
        sums.write({"a": 0}, start=5)
        assert sums.compare()["incomplete_because"] == ["shadow_behind"]

        promoted = sums.call("POST", "/shadow/promote", {}, ok=200).json
        assert (promoted["version"], promoted["config"], promoted["previous"]["config"]) == (2, config("b"), config("a"))
        assert topics_of(shadow["name"]) == [] and call("GET", own).status == 404
        sums.write({"a": 10, "b": 100}, start=6)
        assert sums.deploy("b")["version"] == 2
        assert sums.call("POST", "/rollback", {}, ok=200).json["version"] == 3
        sums.write({"a": 10, "b": 100}, start=7)
        assert values(read(sums.name)) == [1, 3, 6, 6, 106, 116]
        sums.call("POST", "/rollback", {}).problem(409, "no_previous_version")


@case
def a_shadow_deletes_only_its_own_topics():
    with own_node():
        sums = Sums()
        shadow = f"{sums.name}-shadow"
        call("POST", "/api/v1/topics", {"name": f"{shadow}-output", "partitions": 1}, ok=201)
        sums.call("PUT", "/shadow", {}).problem(409, "name_in_use")
        call("DELETE", f"/api/v1/topics/{shadow}-output", ok=204)
        for path in (f"{sums.path}/shadow", f"/api/v1/processors/{shadow}", sums.path):
            sums.call("PUT", "/shadow", {}, ok=201)
            assert len(topics_of(shadow)) == 3
            sums.call("POST", "/replay", {"from": "earliest", "output": f"{shadow}-output"}).problem(422, "invalid_field")
            call("DELETE", path, ok=204)
            assert topics_of(shadow) == []
        assert call("GET", "/api/v1/processors").json["processors"] == []
        assert sorted(topics_of(sums.name)) == [sums.name, f"{sums.name}-dead-letter"]


@case
def a_deployment_sets_the_limits_of_its_module_up_to_those_of_the_node():
    with own_node():
        sums = Sums()
        assert sums.deploy("a", call_time_ms=5000, memory_bytes=128 << 20)["call_time_ms"] == 5000
        assert sums.deploy("a")["memory_bytes"] == 128 << 20

        assert "millstream.plugin.call.time.max.ms" in sums.deploy("a", call_time_ms=5001)["detail"]
        assert "millstream.plugin.memory.max.bytes" in sums.deploy("a", memory_bytes=1 << 30)["detail"]


@case
def a_rollback_restores_outputs_and_event_time():
    with own_node():
        sums = Sums()
        settings = {"extra_outputs": [f"{sums.name}-rest"], "late_topic": f"{sums.name}-late", "time": "field:at"}
        sums.deploy("a", **settings)
        assert "extra_outputs" not in sums.deploy("a")

        restored = sums.call("POST", "/rollback", {}, ok=200).json
        assert {name: restored.get(name) for name in settings} == settings


@case
def a_rollback_keeps_settings_that_were_changed_after_the_upgrade():
    with own_node():
        sums = Sums()
        settings = {"guarantee": "exactly_once", "topic_plugins": False}
        sums.deploy("b")
        sums.deploy("b", **settings)

        restored = sums.call("POST", "/rollback", {}, ok=200).json
        assert restored["config"] == config("a")
        assert {name: restored.get(name) for name in settings} == settings


@case
def a_rollback_needs_the_previous_module():
    with own_node():
        sums = Sums()
        sums.deploy("a", module=upload("delay-statistics"), config={})
        # Other changes leave the way back as it is.
        assert sums.deploy("a", module=upload("delay-statistics"), config={}, cache_bytes=1 << 20)["version"] == 3
        call("DELETE", f"/api/v1/modules/{sums.spec['module']}", ok=204)
        sums.call("POST", "/rollback", {}).problem(409, "module_deleted")
        assert upload("window-aggregates") == sums.call("POST", "/rollback", {}, ok=200).json["module"]


@case
def a_replay_cannot_mix_results_with_late_records():
    with own_node():
        sums = Sums(late_topic="late")
        sums.call("POST", "/replay", {"from": "earliest", "output": "late"}).problem(422, "invalid_field")
        assert sums.call("GET", "", ok=200).json["version"] == 1

"""The routes that manage nodes, modules and processors. tests/cluster and tests/acceptance test these features in depth."""

import pathlib
import re
import tempfile

from tests.clients.http.api import TOPICS, call, case, own_node, read, topic, using, values, write
from tests.clients.http.plugin_files import upload
from tests.harness.cluster import COMBINED, Cluster, until, until_equal
from tests.harness.server import ROOT

CLUSTER = "/api/v1/cluster"
BACKUPS = f"{CLUSTER}/backups"


def get(path):
    return call("GET", path, ok=200).json


def change(method, path, body=None, ok=200):
    """Repeats a change until the cluster is ready for it."""
    until(lambda: vars(call(method, CLUSTER + path, body)), f"{method} {path} succeeds", lambda it: it["status"] == ok)


def expect_partition(name, field, expected):
    until_equal(expected, lambda: call("GET", f"/api/v1/topics/{name}").json.get("partitions", [{}])[0].get(field), field)


def expect_voters(*expected):
    until_equal(set(expected), lambda: {it["id"] for it in get(f"{CLUSTER}/voters")["voters"]}, "the voters")


def is_throttled(name):
    return any(it["value"] for it in get(f"/api/v1/topics/{name}/configs")["configs"] if "throttled" in it["name"])


@case
def a_second_node_joins_takes_a_partition_and_leaves():
    settings = {"broker.heartbeat.interval.ms": 200, "millstream.balance.max.disk.percent": 100}
    with Cluster(settings) as cluster, using(cluster.add(1, COMBINED).start().http):
        name = topic()
        TOPICS.remove(name)
        write(name, [{"value": "kept"}])
        second = cluster.add(2, COMBINED).start()
        until_equal([1, 2], lambda: [node["id"] for node in get(f"{CLUSTER}/memory")["nodes"]], "the nodes that show their memory")
        change("PUT", "/voters/2", {})
        expect_voters(1, 2)
        until(lambda: get(f"{CLUSTER}/health"), "node 1 is told to name node 2", lambda it: "standalone_configuration" in str(it))
        change("DELETE", "/voters/2", ok=204)
        expect_voters(1)

        change("POST", "/moves", {"topic": name, "replicas": [2, 1], "throttle": 10**9})
        until(lambda: is_throttled(name), "the topic is throttled")
        until_equal([], lambda: get(f"{CLUSTER}/moves")["moves"], "the list of moves")
        expect_partition(name, "replicas", [2, 1])
        change("DELETE", "/throttles", ok=204)
        until(lambda: not is_throttled(name), "the throttle is removed")
        change("POST", "/elections", {"topic": name})
        expect_partition(name, "leader", 2)

        uneven = topic(partitions=2)
        TOPICS.remove(uneven)
        change("POST", "/moves", {"topic": uneven, "replicas": [1]})

        def plan():
            return [move["target_replicas"] for move in get(f"{CLUSTER}/balance")["plan"] if move["topic"] == uneven]

        until_equal([[2]], plan, "the planned moves")
        change("POST", "/balance", {})
        until_equal([], lambda: plan() + get(f"{CLUSTER}/moves")["moves"], "the planned and running moves")

        change("PUT", "/brokers/2/drain", {"reduce_replication": True})
        expect_partition(name, "replicas", [1])
        until_equal([], lambda: get(f"{CLUSTER}/moves")["moves"], "the list of moves")
        change("DELETE", "/brokers/2/drain", ok=204)
        second.stop()
        # A move to a stopped broker stays under way.
        change("POST", "/moves", {"topic": name, "replicas": [2]})
        assert [it["target_replicas"] for it in get(f"{CLUSTER}/moves")["moves"]] == [[2]]
        reassignment = get(f"/v3/clusters/{cluster.id}/topics/{name}/partitions/0/reassignment")
        assert (reassignment["adding_replicas"], reassignment["removing_replicas"]) == ([2], [1]), reassignment
        change("DELETE", "/moves")
        assert get(f"{CLUSTER}/moves")["moves"] == []
        change("DELETE", "/brokers/2", ok=204)
        until_equal([1], lambda: [it["id"] for it in get(f"{CLUSTER}/status")["nodes"] if it.get("broker")], "the brokers")
        assert values(read(name)) == ["kept"]


@case
def a_backup_point_is_requested_and_listed():
    with tempfile.TemporaryDirectory(prefix="millstream-archive-") as archive:
        url = pathlib.Path(archive).as_uri()
        with own_node({"millstream.archive.url": url}):
            [first] = until(lambda: get(BACKUPS)["points"], "the first point is listed")
            write(topic(partitions=2), [{"value": "kept"}])
            assert first in call("POST", BACKUPS, {}, ok=202).json["points"]

            backups = until(lambda: get(BACKUPS), "the second point is listed", lambda found: len(found["points"]) == 2)
            newest, oldest = backups["points"]
            assert (backups["url"], backups["enabled"], backups["interval_ms"], backups["failure"]) == (url, True, 300_000, None), backups
            assert oldest == first and newest["time_ms"] > first["time_ms"] and backups["age_ms"] >= 0, backups
            assert newest["state"] == "complete" and newest["partitions"] >= 2 and newest["size_bytes"] > first["size_bytes"], newest

            documented = re.findall(r"`((?:backup|archive)_\w+)`", (ROOT / "docs/reference/metrics.md").read_text())
            served = re.findall(r"(?m)^millstream_((?:backup|archive)_\w+)", call("GET", "/metrics", ok=200).body.decode())
            assert served and set(served) == set(documented), served

        with own_node({"millstream.archive.url": url, "millstream.backup.enable": "false"}):
            until_equal([newest, oldest], lambda: get(BACKUPS)["points"], "the points that another cluster reads")
            assert get(BACKUPS)["enabled"] is False
            call("POST", BACKUPS, {}).problem(409, "backups_disabled")


@case
def a_node_without_an_archive_has_no_backups():
    with own_node():
        assert get(BACKUPS) == {"url": None, "enabled": False, "interval_ms": None, "age_ms": None, "failure": None, "points": None}
        call("POST", BACKUPS, {}).problem(409, "backups_disabled")


@case
def a_module_is_uploaded_bound_to_a_topic_and_deleted():
    with own_node():
        name, digest = topic(), upload("key-partitioner")
        module, binding = f"/api/v1/modules/{digest}", f"/api/v1/topics/{name}/plugins"
        assert get("/api/v1/modules")["modules"] == [get(module)]
        call("PUT", binding, {"partitioner": digest}, ok=201)
        assert get(binding)["partitioner"] == digest
        call("DELETE", module).problem(409, "module_in_use")
        call("DELETE", binding, ok=204)
        call("DELETE", module, ok=204)
        call("GET", module).problem(404, "unknown_module")


@case
def a_processor_is_deployed_paused_resumed_and_deleted():
    name, output = topic(), topic()
    path = f"/api/v1/processors/{name}"
    spec = {"module": upload("delay-statistics"), "input": name, "from": "earliest", "output": output, "emit": "update"}
    call("PUT", path, {**spec, "window": {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}}, ok=201)
    TOPICS.append(get(path)["dead_letter_topic"])
    assert name in [it["name"] for it in get("/api/v1/processors")["processors"]]
    call("POST", f"{path}/pause", {}, ok=200)
    until_equal("paused", lambda: get(f"{path}/status")["state"], "the state")
    write(name, [{"key": "a", "value": {"delay": 7}}])
    call("POST", f"{path}/resume", {}, ok=200)
    assert until(lambda: values(read(output)), "a result arrives")[0]["minimum"] == 7
    assert get(f"{path}/logs")["left_out"] == 0
    call("DELETE", path, ok=204)
    call("GET", path).problem(404, "unknown_processor")

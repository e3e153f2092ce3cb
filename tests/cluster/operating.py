"""The `millstream cluster` commands and their HTTP routes."""

import json
import subprocess

import server
from cluster import COMBINED, CONTROLLER, WAIT_SECONDS, until, until_equal
from steps.scenario import NO_TIMEOUTS, contains, equal, scenario
from steps.topic import numbered


def run(node, arguments, code=0):
    """Runs `millstream cluster` through `node` and returns all its output."""
    command = [server.binary(), "cluster", *arguments.split(), "--bootstrap", node.bootstrap]
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    output = done.stdout + done.stderr
    equal(code, done.returncode, f"the exit code of `cluster {arguments}` after {output!r}")
    return output


def expect_faults(node, **expected):
    """Waits for exactly these fault codes, each with its nodes."""

    def faults():
        return {fault["code"]: fault["nodes"] for fault in node.api("GET", "cluster/health")["faults"]}

    until_equal(expected, faults, "the set of faults")


def expect_brokers(node, field, expected):
    def values():
        return [it["broker"][field] for it in json.loads(run(node, "describe -o json"))["nodes"]]

    until_equal(expected, values, f"`{field}` of the brokers")


def throttles(node, topic):
    configs = node.api("GET", f"topics/{topic}")["configs"]
    return [it["value"] for it in configs if "throttled" in it["name"] and it["value"]]


@scenario
def topic_is_spread_and_a_broker_is_retired(cluster, admin):
    first, second, third = cluster.form(combined=1, brokers=2)
    topic = admin.create("spread", [1], [1], [1])
    topic.write("record")
    expect_faults(second)
    contains(run(second, "move spread --replication-factor 3 --dry-run"), "3 moves would start")
    contains(run(second, "move spread --replication-factor 3 --throttle 100000000 --wait"), "3 moves complete")
    until_equal([], lambda: throttles(second, "spread"), "the list of throttles")
    contains(run(second, "elect"), "2 leaders elected")
    expect_brokers(second, "leaders", [1, 1, 1])

    contains(run(first, "drain 3", code=1), "no other running broker")
    run(first, "drain 3 --reduce-replication --wait")
    expect_brokers(first, "cordoned", [False, False, True])
    expect_brokers(first, "replicas", [3, 3, 0])
    contains(run(first, "unregister 3", code=1), "stop it first")
    run(first, "undrain 3")
    expect_brokers(first, "cordoned", [False, False, False])

    second.kill()
    expect_faults(third, fenced_broker=[2], under_replicated_partitions=[2])
    contains(run(third, "health", code=1), "Broker 2 is fenced", "Start broker 2.")
    equal(3, len(third.api("PUT", "cluster/brokers/2/drain", {})["moves"]), "moves")
    run(third, "moves --wait")
    expect_brokers(third, "replicas", [3, 0, 3])
    third.api("DELETE", "cluster/brokers/2")
    expect_faults(third)
    topic.expect_stored([first, third], ["record"])


@scenario
def throttled_move_is_listed_and_cancelled(cluster, admin):
    _, node = cluster.form(combined=1, brokers=1, settings={"replica.fetch.max.bytes": 2500})
    admin.create("slow", [1]).write(*numbered(10, size=2000))
    started = node.api("POST", "cluster/moves", {"topic": "slow", "replicas": [2], "throttle": 10})
    equal(started, json.loads(run(node, "moves -o json")), "moves")
    until_equal(["0:2", "0:1"], lambda: throttles(node, "slow"), "the list of throttles")
    until(lambda: node.api("GET", "cluster/status")["nodes"][1]["broker"]["lag"], "the new replica reports its lag")
    expect_faults(node)
    contains(run(node, "moves slow --cancel"), "1 move cancelled")
    expect_brokers(node, "replicas", [1, 0])
    until_equal([], lambda: throttles(node, "slow"), "the list of throttles")


@scenario
def health_names_the_broker_that_an_offline_partition_waits_for(cluster, admin):
    node, last, behind = cluster.form(combined=1, brokers=2)
    admin.create("offline", [2, 3])
    behind.stop()
    last.stop()
    cluster.start(behind)
    expect_faults(node, offline_partitions=[2], fenced_broker=[2])
    contains(run(node, "elect offline --unclean", code=1), "--yes")
    contains(run(node, "elect offline --unclean --yes"), "1 leader elected")
    node.api("PATCH", "topics/offline/configs", {"configs": {"min.insync.replicas": 2}})
    expect_faults(node, under_min_isr_partitions=[2], fenced_broker=[2])


@scenario
def health_answers_while_the_controller_is_frozen(cluster, _admin):
    controller, node = cluster.form(combined=1, brokers=1, settings=NO_TIMEOUTS)
    controller.freeze()
    contains(run(node, "health", code=1), "No active controller", "Broker 1 does not answer")


@scenario
def quorum_grows_and_a_replaced_voter_returns(cluster, _admin):
    founder = cluster.add(1, CONTROLLER).start()
    node, wiped = cluster.add(2, COMBINED), cluster.add(3, COMBINED)
    cluster.start()
    run(node, "voters add 2")
    addresses = ",".join(it.controller_address for it in (founder, node, wiped))
    contains(run(node, "voters add 3"), f"controller.quorum.bootstrap.servers={addresses}")
    expect_faults(node, standalone_configuration=[1])
    wiped.stop()
    wiped.wipe()
    cluster.start()
    expect_faults(node, standalone_configuration=[1], replaced_voter=[3])
    contains(run(node, "voters remove 2", code=1), "no running majority")
    run(node, "voters remove 3")
    equal([1, 2, 3], [it["id"] for it in node.api("PUT", "cluster/voters/3")["voters"]], "voters")
    expect_faults(node, standalone_configuration=[1])

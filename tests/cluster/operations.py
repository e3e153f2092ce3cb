"""Every verb of `millstream cluster`, once on the command line and once over HTTP."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from tests.cluster.steps import quorum
from tests.cluster.steps.admin import THROTTLE_SIDES, Admin, config_on
from tests.cluster.steps.operator import CommandLine, Http, expect_refusal
from tests.cluster.steps.scenario import NO_TIMEOUTS, contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import NO_LEADER, all_topics, numbered
from tests.harness import server as harness
from tests.harness.cluster import BROKER, COMBINED, CONTROLLER, WAIT_SECONDS, Cluster, claim_port, until, until_equal


def both(node):
    return CommandLine(node), Http(node)


def expect_faults(operator, **nodes_by_code):
    """Waits for exactly these faults and returns them."""
    health = until(
        operator.health,
        f"the faults are {nodes_by_code}",
        lambda it: {fault["code"]: fault["nodes"] for fault in it["faults"]} == nodes_by_code,
    )
    equal(not nodes_by_code, health["healthy"], "healthy")
    return health["faults"]


def broker_figures(operator, field):
    return [node["broker"][field] for node in operator.describe()["nodes"]]


def throttled_replicas(node, topic):
    return [config_on(node, "topics", topic.name, f"{side}.replication.throttled.replicas") for side in THROTTLE_SIDES]


def replica_states(status, topic):
    (partition,) = next(it for it in status["topics"] if it["name"] == topic.name)["partitions"]
    return [(it["broker"], it["in_sync"], it["lag"], it["size_bytes"]) for it in partition["replicas"]]


@scenario
def describe_shows_nodes_quorum_and_replicas(cluster, admin):
    first, second, controller = cluster.form(controllers=1, brokers=2, racks="ab")
    topic = admin.create("described", [2, 1])
    topic.write("one", "two")
    size = len(topic.stored_bytes(first))
    nodes = [
        [1, ["broker"], "a", first.bootstrap],
        [2, ["broker"], "b", second.bootstrap],
        [101, ["controller"], None, controller.controller_address],
    ]
    for operator in both(first):
        replicas = [(2, True, 0, size), (1, True, 0, size)]
        until_equal(replicas, lambda: replica_states(operator.describe(), topic), "the list of replicas")
        status = until(operator.describe, "all nodes answer", lambda it: not it["faults"])
        equal(nodes, [[it[key] for key in ("id", "roles", "rack", "address")] for it in status["nodes"]], "nodes")
        equal(cluster.id, status["cluster_id"], "the cluster id")
        equal((101, quorum.describe(cluster).epoch), (status["quorum"]["leader"], status["quorum"]["epoch"]), "quorum")
        equal([1, 2], [it["id"] for it in status["quorum"]["observers"]], "observers")
    contains(CommandLine(second).run("describe"), cluster.id, first.bootstrap, second.bootstrap)
    contains(CommandLine(second).run("info"), cluster.id, first.bootstrap, second.bootstrap)
    contains(CommandLine(second).run("voters"), "active controller 101", controller.controller_address)


@scenario
def health_names_the_faults_of_a_lost_broker(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    admin.create("offline", [2])
    admin.create("strict", [1, 2], configs={"min.insync.replicas": 2})
    admin.create("lenient", [1, 2])
    second.kill()
    codes = ("offline_partitions", "under_min_isr_partitions", "fenced_broker")
    for operator in both(first):
        faults = expect_faults(operator, **dict.fromkeys(codes, [2]))
        named = [[name for name in it["partitions"] if not name.startswith("__")] for it in faults]
        equal([["offline-0"], ["strict-0"], ["lenient-0", "offline-0", "strict-0"]], named, "the partitions of each fault")
        contains(faults[0]["remedy"], "only replica is gone")
    for advice in ("Start broker 2.", "1 topic with only one replica"):
        expect_refusal(advice, CommandLine(first).run, "health")
    for hint, *words in (("on the topic itself", "--unclean", "--yes"), ("down or out of sync",)):
        expect_refusal(hint, CommandLine(first).run, "elect", "offline", *words)
    second.start()
    for operator in both(second):
        expect_faults(operator)


@scenario
def dead_node_is_one_fault_and_the_advised_commands_work(cluster: Cluster, admin: Admin) -> None:
    first, _, third = cluster.form(combined=3, settings={"min.insync.replicas": 2})
    topic, operator = admin.create("kept", [1, 2, 3]), CommandLine(first)
    third.kill()
    (fault,) = expect_faults(operator, fenced_broker=[3])
    contains(fault["detail"], "writes still work")
    for command in re.findall(r"`millstream cluster (.*?)`", fault["remedy"]):
        operator.run(*command.split())
    expect_faults(operator)
    topic.write("record")


@scenario
def health_names_brokers_that_advertise_one_address(cluster: Cluster, _admin: Admin) -> None:
    (first,) = cluster.form(combined=1)
    cluster.add(2, BROKER, {"advertised.listeners": f"PLAINTEXT://{first.bootstrap}"}).start()
    until(
        lambda: {fault["code"]: fault["nodes"] for fault in CommandLine(first).health()["faults"]},
        "the shared address is a fault",
        lambda it: it.get("duplicate_address") == [1, 2],
    )


@scenario
def commands_name_an_offline_partition_and_consume_can_be_stopped(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    topic = admin.create("lost", [2])
    second.kill()
    topic.expect(leader=NO_LEADER)
    command = [harness.binary(), "--bootstrap", first.bootstrap]
    with subprocess.Popen([*command, "topic", "consume", "lost"], stderr=subprocess.PIPE, text=True) as consumer:
        warning = consumer.stderr.readline()
        consumer.terminate()
        equal(0, consumer.wait(WAIT_SECONDS), "the exit code after SIGTERM")
    contains(warning, "lost-0 is offline")
    move = [*command, "cluster", "move", "lost", "--replicas", "1"]
    contains(subprocess.run(move, capture_output=True, text=True, timeout=WAIT_SECONDS).stderr, "lost-0 is offline")


@scenario
def stopped_replica_is_not_in_sync_without_a_quorum(cluster, admin):
    first, second, controller = cluster.form(controllers=1, brokers=2, settings=NO_TIMEOUTS)
    admin.create("strict", [1, 2], configs={"min.insync.replicas": 2})
    controller.kill()
    second.kill()
    until(
        lambda: {fault["code"]: fault["partitions"] for fault in Http(first).health()["faults"]},
        "the partition is below its minimum",
        lambda it: "strict-0" in it.get("under_min_isr_partitions", []),
    )


@extended_scenario
def health_answers_with_a_frozen_broker_and_without_a_quorum(cluster, _admin):
    first, second, controller = cluster.form(controllers=1, brokers=2, settings=NO_TIMEOUTS)
    second.freeze()
    for operator in both(first):
        expect_faults(operator, unreachable_broker=[2])
    second.thaw()
    controller.freeze()
    expect_refusal("No active controller", CommandLine(first).run, "health")
    controller.kill()
    for operator in both(first):
        expect_faults(operator, no_quorum=[])


@scenario
def moves_are_planned_throttled_cancelled_and_awaited(cluster, admin):
    first, second, _ = nodes = cluster.form(combined=1, brokers=2, settings={"replica.fetch.max.bytes": 2500})
    values = numbered(10, size=2000)
    for operator in both(second):
        topic = admin.create(type(operator).__name__, [1], [2])
        topic.write(*values)
        expect_refusal("broker 9 is not registered", operator.move, topic, replicas=[9])
        expect_refusal("INVALID_REPLICATION_FACTOR", operator.move, topic, replication_factor=4)
        planned = [{"topic": topic.name, "partition": 0, "original_replicas": [1], "target_replicas": [3]}]
        equal(planned, operator.move(topic, partitions=[0], replicas=[3], dry_run=True), "planned moves")
        equal(planned, operator.move(topic, partitions=[0], replicas=[3], throttle=10), "started moves")
        until_equal(planned, operator.moves, "the list of moves")
        until_equal(["0:1", "0:3"], lambda: throttled_replicas(first, topic), "the list of throttled replicas")
        until(lambda: broker_figures(operator, "lag")[2], "the new replica reports its lag")
        expect_faults(operator)
        equal(planned, operator.cancel_moves(topic), "cancelled moves")
        until_equal(["", ""], lambda: throttled_replicas(first, topic), "the list of throttled replicas")
        until_equal([[1], [2]], lambda: [it.replicas for it in topic.partitions()], "the list of replicas")
        operator.move(topic, replication_factor=3, throttle=10**8, wait=True)
        equal({}, admin.reassignments(), "reassignments after waiting")
        topic.expect(isr={1, 2, 3})
        topic.expect_stored(nodes, values)
        until_equal(["", ""], lambda: throttled_replicas(first, topic), "the list of throttled replicas")


@scenario
def waiting_for_a_move_names_a_destination_that_goes_down(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1, settings={"replica.fetch.max.bytes": 2500})
    topic = admin.create("orders", [1])
    topic.write(*numbered(10, size=2000))
    CommandLine(first).move(topic, replicas=[2], throttle=10)

    command = ["timeout", str(WAIT_SECONDS), harness.binary(), "--bootstrap", first.bootstrap, "cluster", "moves", "--wait"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as waiting:
        contains(waiting.stderr.readline(), "waiting for 1 move")
        second.kill()
        contains(waiting.stderr.readline(), "broker 2 is down")
        waiting.terminate()


@scenario
def topic_that_expects_remote_storage_is_a_fault(cluster, _admin):
    (node,) = cluster.form(combined=1, settings={"remote.log.storage.system.enable": "true"})
    node.api("POST", "topics", {"name": "tiered", "partitions": 1, "configs": {"remote.storage.enable": "true"}})

    (fault,) = expect_faults(Http(node), ignored_remote_storage=[1])
    equal(("warning", ["tiered-0"]), (fault["severity"], fault["partitions"]), "the severity and the partitions")
    node.api("PATCH", "topics/tiered/configs", {"configs": {"remote.storage.enable": "false"}})
    expect_faults(Http(node))


@scenario
def topic_is_spread_evenly_and_a_dead_broker_is_drained(cluster, admin):
    first, second, third = cluster.form(combined=1, brokers=2)
    topic, operator = admin.create("spread", [1], [1], [1]), CommandLine(third)
    topic.write("record")
    operator.move(topic, replication_factor=3, wait=True)
    operator.run("elect")
    until_equal([1, 1, 1], lambda: broker_figures(operator, "leaders"), "the number of leaders")
    second.kill()
    cluster.start(cluster.add(4, BROKER))
    operator.drain(second, wait=True)
    until_equal([3, 0, 3, 3], lambda: broker_figures(operator, "replicas"), "the number of replicas")
    topic.expect_stored([first, third, cluster[4]], ["record"])


@scenario
def broker_is_drained_and_unregistered(cluster, admin):
    _, second = cluster.form(combined=1, brokers=1)
    for node_id, operator in enumerate(both(second), start=3):
        leaving = cluster.add(node_id, BROKER)
        cluster.start(leaving)
        topic = admin.create(f"drained-{node_id}", [node_id, 1], [2, node_id])
        topic.write("record")
        expect_refusal("drain it first", operator.unregister, leaving)
        operator.drain(leaving, wait=True)
        topic.expect(isr={1, 2})
        admin.create(f"avoiding-{node_id}", partitions=3, replication_factor=2).expect(isr={1, 2})
        until_equal([False, False, True], lambda: broker_figures(operator, "cordoned"), "the cordoned state")
        operator.undrain(leaving)
        admin.create(f"wide-{node_id}", partitions=1, replication_factor=3)
        expect_refusal("reduce replication", operator.drain, leaving)
        operator.drain(leaving, reduce_replication=True)
        operator.wait_for_moves()
        for each in all_topics(cluster):
            each.wait(lambda it: node_id not in it.replicas, f"has no replica on {leaving}")
        expect_refusal("stop it first", operator.unregister, leaving)
        leaving.stop()
        expect_faults(operator, fenced_broker=[node_id])
        operator.unregister(leaving)
        expect_faults(operator)
        equal(["record"], topic.read(), "records")


@scenario
def drain_that_cannot_start_undoes_only_its_own_cordon(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1, settings={"replica.fetch.max.bytes": 2500})
    admin.create("kept", [2]).write(*numbered(20, size=2000))
    operator = CommandLine(first)
    # The controller refuses this throttle, which is set after the cordon.
    expect_refusal("throttled.rate", operator.drain, second, throttle=2**63)
    admin.create("wide", partitions=1, replication_factor=2)
    operator.drain(second, reduce_replication=True, throttle=1)
    until_equal([False, True], lambda: broker_figures(operator, "cordoned"), "the cordoned state")
    expect_refusal("cluster undrain 2", operator.drain, second, reduce_replication=True, throttle=2**63)


@scenario
def concurrent_removals_of_all_voters_report_only_true_successes(cluster, _admin):
    nodes = cluster.form(combined=3)
    operator = CommandLine(nodes[0])
    quorum.expect_voters(cluster, nodes)
    with ThreadPoolExecutor() as pool:
        removals = {node.id: pool.submit(operator.remove_voter, node) for node in nodes}
    removed = {node_id for node_id, removal in removals.items() if not removal.exception()}
    until(operator.voters, f"{removed} have no vote", lambda it: removed.isdisjoint(v["id"] for v in it["voters"]))


@scenario
def elect_restores_preferred_leaders_and_forces_unclean_ones(cluster, admin):
    first, second, third = cluster.form(combined=1, brokers=2)
    topics = {operator: admin.create(type(operator).__name__, [2, 3]) for operator in both(first)}
    third.stop()
    second.stop()
    third.start()
    expect_faults(Http(first), offline_partitions=[2], fenced_broker=[2])
    expect_refusal("--yes", CommandLine(first).run, "elect", "--unclean")
    for operator, topic in topics.items():
        topic.expect(leader=NO_LEADER)
        equal([topic.name], [it["topic"] for it in operator.elect(topic, unclean=True)], "elections")
        topic.expect(leader=3)
    second.start()
    for operator, topic in topics.items():
        topic.expect(leader=3, isr={2, 3})
        operator.elect(topic)
        topic.expect(leader=2)
        equal([], operator.elect(topic), "elections that are not needed")


def grow_quorum_and_replace_a_disk(cluster, operator_kind, founder_roles):
    nodes = first, second, third = cluster.add(1, founder_roles), cluster.add(2, COMBINED), cluster.add(3, COMBINED)
    broker = cluster.add(4, BROKER)
    cluster.start()
    operator = operator_kind(broker)
    for node in (second, third):
        line = operator.add_voter(node)
    key, addresses = "controller.quorum.bootstrap.servers", ",".join(node.controller_address for node in nodes)
    equal(f"{key}={addresses}", line, "the line to add")
    equal([1, 2, 3], [it["id"] for it in operator.voters()["voters"]], "voters")
    expect_refusal("it is a voter already", operator.add_voter, second)
    expect_refusal("it is not a controller", operator.add_voter, broker)
    expect_refusal("it is not a voter", operator.remove_voter, broker)
    (fault,) = expect_faults(operator, standalone_configuration=[1])
    contains(fault["remedy"], line)
    # With that line, the founder joins its old cluster even with an empty disk.
    first.stop()
    first.wipe()
    # It is not listed and has a new address, so it cannot tell that the vote is its own.
    first.controller_port = claim_port()
    first.controller_address = f"127.0.0.1:{first.controller_port}"
    listeners = [f"PLAINTEXT://{first.bootstrap}"] * first.is_broker + [f"CONTROLLER://{first.controller_address}"]
    first.settings |= {key: addresses, "listeners": ",".join(listeners)}
    cluster.start()
    expect_faults(operator, replaced_voter=[1])
    expect_refusal("no running majority", operator.remove_voter, second)
    operator.remove_voter(first)
    operator.add_voter(first)
    quorum.expect_voters(cluster, nodes)
    expect_faults(operator)


@scenario
def voters_are_managed_on_the_command_line(cluster, _admin):
    grow_quorum_and_replace_a_disk(cluster, CommandLine, COMBINED)


@scenario
def voters_are_managed_over_http(cluster, _admin):
    grow_quorum_and_replace_a_disk(cluster, Http, CONTROLLER)

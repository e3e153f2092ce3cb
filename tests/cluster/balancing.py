"""A cluster that heals and evens out: by itself, and with `cluster balance`."""

import collections
import functools
import subprocess

from tests.cluster.beside_kafka import under_our_controller
from tests.cluster.steps.admin import ALL_BROKERS, config_on
from tests.cluster.steps.load import LibrdkafkaLoad
from tests.cluster.steps.operator import CommandLine, Http, expect_refusal
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.cluster.steps.topic import numbered
from tests.harness import server as harness
from tests.harness.cluster import BROKER, until, until_equal

MODE = "millstream.balance.mode"
RATE = "millstream.balance.bytes.per.second"
DEAD_AFTER = "millstream.balance.dead.after.ms"
THROTTLED = "millstream.balance.throttled"
# The disk of the test machine may be nearly full.
ANY_DISK = {"millstream.balance.max.disk.percent": 100}
# A throttle applies between fetches. With these, copying VALUES takes longer than a scenario can last.
CRAWLING = ANY_DISK | {RATE: 1024, "replica.fetch.max.bytes": 2500}
VALUES = numbered(20, size=50_000)
FULL_SPEED = {RATE: 1 << 30}


def replica_counts(topic):
    return collections.Counter(broker for partition in topic.partitions() for broker in partition.replicas)


def leader_counts(topic):
    return collections.Counter(partition.replicas[0] for partition in topic.partitions())


def is_done(http):
    plan = http.balance_plan()
    return plan["running_moves"] + plan["planned_moves"] == 0 and not plan["down_brokers"]


def blocked(http):
    return " ".join(fault["detail"] for fault in http.health()["faults"] if fault["code"] == "balance_blocked")


@scenario
def new_broker_gets_its_share_and_a_dead_one_is_replaced_under_load(cluster, admin):
    planner, second, _ = cluster.form(combined=3, settings=ANY_DISK | {MODE: "even", "offsets.topic.num.partitions": 4})
    loaded = admin.create("loaded", partitions=4, replication_factor=3, configs={"min.insync.replicas": 2})
    filled = admin.create("filled", partitions=12, replication_factor=3)
    for partition in range(12):
        filled.write(*VALUES[:2], partition=partition)

    http = Http(second)
    with LibrdkafkaLoad(loaded) as load:
        cluster.start(cluster.add(4, BROKER))
        until_equal(dict.fromkeys((1, 2, 3, 4), 9), lambda: replica_counts(filled), "the replicas of the filled topic")
        until_equal(dict.fromkeys((1, 2, 3, 4), 3), lambda: replica_counts(loaded), "the replicas of the loaded topic")
        until_equal(dict.fromkeys((1, 2, 3, 4), 3), lambda: leader_counts(filled), "the preferred leaders")
        until(lambda: is_done(http), "the cluster is even")
        load.wait_for_progress()

        # The dead broker is the planner, so another one must take that over too.
        admin.configure("brokers", ALL_BROKERS, {DEAD_AFTER: 1000})
        planner.kill()
        for topic in (loaded, filled):
            topic.wait(lambda partition: sorted(partition.replicas) == sorted(partition.isr) == [2, 3, 4], "is healed")
        until(lambda: is_done(http), "the internal topics are healed")

    for partition in range(12):
        filled.expect_stored(cluster.brokers, VALUES[:2], partition)
    until_equal(None, lambda: config_on(second, "brokers", ALL_BROKERS, THROTTLED), "the rate limit")

    admin.configure("brokers", ALL_BROKERS, {MODE: "heal"})
    planner.start()
    until_equal([], lambda: list(planner.log_directory.glob("filled-*")), "the replaced logs of the broker that has returned")


@scenario
def new_cluster_heals_at_its_rate_unless_it_is_told_not_to(cluster, admin):
    first, _, dead, spare = cluster.form(combined=1, brokers=3, settings=CRAWLING | {DEAD_AFTER: 1000})
    http = Http(first)
    equal("heal", config_on(first, "brokers", 1, MODE), "the mode of a new cluster")
    topic = admin.create("healed", [1, 2, 3])
    topic.write(*VALUES)

    admin.configure("brokers", ALL_BROKERS, {MODE: "off"})
    until_equal("off", lambda: http.balance_plan()["mode"], "the mode")
    dead.kill()
    topic.expect(isr={1, 2})
    equal([[1, 2, 4]], [move["target_replicas"] for move in http.balance_plan()["plan"]], "the plan")
    expect_refusal("cluster drain 3", CommandLine(first).balance)
    equal({}, admin.reassignments(), "reassignments")

    admin.configure("brokers", ALL_BROKERS, {MODE: None})
    until(lambda: topic.directories(spare), "the new replica exists")
    # A replica of the same size that no move adds starts later and overtakes it.
    free = admin.create("free", [1, 4])
    free.write(*VALUES)
    free.expect_stored([spare], VALUES)
    equal({topic.name: ([4], [3])}, admin.reassignments(), "reassignments")
    assert http.balance_plan()["running_bytes"] > 0

    admin.configure("brokers", ALL_BROKERS, FULL_SPEED)
    admin.finish_reassignment(topic, [1, 2, 4])
    topic.expect_stored([spare], VALUES)


@scenario
def healing_that_cannot_go_on_is_a_fault_until_it_can(cluster, admin):
    first, second, third = cluster.form(combined=1, brokers=2, settings=ANY_DISK | {DEAD_AFTER: 1000})
    http = Http(first)
    topic = admin.create("short", [1, 2, 3])
    topic.write(*VALUES[:2])

    second.kill()
    third.kill()
    until(lambda: blocked(http), "the majority is missed", lambda text: "brokers 2, 3" in text and "over a third" in text)
    second.start()
    until(lambda: blocked(http), "a spare broker is missed", lambda text: "No running broker can replace" in text)

    cluster.add(4, BROKER).start()
    admin.finish_reassignment(topic, [1, 2, 4])
    until_equal("", lambda: blocked(http), "the fault")


@scenario
def balance_fills_an_empty_broker_and_repairs_racks_once(cluster, admin):
    first, *_ = cluster.form(combined=1, brokers=3, racks=("a", "a", "b", "b"), settings=ANY_DISK)
    for number, operator in enumerate((CommandLine(first), Http(first))):
        topic = admin.create(f"uneven-{number}", *[[1, 2]] * 4)
        topic.write(*VALUES[:2])
        if number == 0:
            contains(operator.notes(), "broker 4 has no replicas", "millstream cluster balance")

        planned = operator.balance(dry_run=True)
        equal({1: 4, 2: 4}, replica_counts(topic), "the replicas after a dry run")
        equal(planned, operator.balance(wait=True), "the moves")
        topic.wait(lambda partition: sorted(broker > 2 for broker in partition.replicas) == [False, True], "spans both racks")
        equal(dict.fromkeys((1, 2, 3, 4), 2), replica_counts(topic), "the replicas")
        if number == 0:
            topic.wait(lambda partition: partition.leader == partition.replicas[0], "has its preferred leaders")

        equal(VALUES[:2], topic.read(), "the records")
        equal([], operator.balance(dry_run=True), "the moves of an even cluster")


@scenario
def replaced_log_is_kept_after_an_unclean_election(cluster, admin):
    first, lost, behind, _ = cluster.form(combined=1, brokers=3, settings=ANY_DISK | {DEAD_AFTER: 1000, MODE: "off"})
    topic = admin.create("shortened", [2, 3])
    behind.stop()
    topic.write("only on broker 2")
    lost.stop()
    behind.start()
    admin.elect(topic, "unclean")

    admin.configure("brokers", ALL_BROKERS, {MODE: "heal"})
    topic.wait(lambda partition: lost.id not in partition.replicas and len(partition.isr) == 2, "is healed")
    lost.start()
    until(lambda: "stray_partitions" in str(Http(first).health()), "health reports the log")
    assert any(b"only on broker 2" in path.read_bytes() for path in lost.log_directory.glob("shortened-*-stray/*.log"))


@scenario
def balance_that_waits_finishes_the_moves_of_an_earlier_run(cluster, admin):
    first, _ = cluster.form(combined=1, brokers=1, settings=CRAWLING)
    topic = admin.create("uneven", [1], [1])
    for partition in (0, 1):
        topic.write(*VALUES, partition=partition)
    CommandLine(first).balance()

    command = [harness.binary(), "--bootstrap", first.bootstrap, "cluster", "balance", "--wait"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as waiting:
        contains(waiting.stderr.readline(), "waiting for 1 move")
        admin.configure("brokers", ALL_BROKERS, FULL_SPEED)
        equal(0, waiting.wait(), "the exit code")
    equal({1: 1, 2: 1}, replica_counts(topic), "the replicas")


@scenario
def balance_with_few_rights_is_refused_or_complete_and_limited(cluster, _admin):
    secured = Secured(cluster, 1)
    for name in ("public", "hidden"):
        secured.run(f"topic create {name} --partitions 2")
    secured.run(f"config set --all-brokers millstream.balance.max.disk.percent=100 {RATE}=1024")
    for partition in (0, 1):
        secured.run(f"topic produce hidden --partition {partition}", text=("x" * 100_000 + "\n") * 40)
    secured.add_broker(cluster)

    def expect_failure(user, reason, *options):
        command = [harness.binary(), "--command-config", secured.login_file(user), "cluster", "balance", *options]
        # The broker that answers may not have the newest ACLs yet.
        run = functools.partial(subprocess.run, command, capture_output=True, text=True)
        equal(1, until(run, f"balance says {reason}", lambda result: reason in result.stderr).returncode, "the exit code")

    mover = secured.add_user("mover", "--operation Alter --cluster", "--operation Describe --topic public")
    expect_failure(mover, "lacks the right Describe on the topics")
    blind = secured.add_user("blind", "--operation Alter --cluster", "--operation Describe --topic *")
    expect_failure(blind, "DescribeConfigs")
    brokers_only = secured.add_user("brokers", "--operation Alter,AlterConfigs --cluster", "--operation Describe --topic *")
    expect_failure(brokers_only, "AlterConfigs on topic", "--throttle", "1000")
    assert "throttled" not in secured.run("config describe --broker 1")

    api = secured.nodes[0].https(mover)
    equal({"public"}, {move["topic"] for move in api.api("GET", "cluster/balance")["plan"]}, "the topics in the plan")
    equal({"public"}, {move["topic"] for move in api.api("POST", "cluster/balance", {})["moves"]}, "the topics of the moves")
    contains(secured.run("cluster moves"), "hidden")
    until(lambda: THROTTLED in secured.run("config describe --all-brokers"), "the rate limit is set")


@extended_scenario
def nothing_moves_by_itself_beside_a_kafka_broker(cluster, admin):
    _, ours = under_our_controller(cluster)
    topic = admin.create("uneven", [ours.id], [ours.id])
    admin.configure("brokers", ours.id, ANY_DISK | {MODE: "even"})
    until(lambda: blocked(Http(ours)), "the Kafka broker is named", lambda text: "runs on broker 2" in text)
    equal({1: 2}, replica_counts(topic), "the replicas")

    CommandLine(ours).balance(wait=True)
    until_equal({1: 1, 2: 1}, lambda: replica_counts(topic), "the replicas after the command")

"""Leader elections when brokers stop, die and return."""

from collections import Counter

from confluent_kafka import Producer

from tests.cluster.steps.errors import Error, refused
from tests.cluster.steps.load import client_config
from tests.cluster.steps.relay import Relay
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, extended_scenario, scenario
from tests.cluster.steps.topic import NO_LEADER, batch, new_producer_id, produce_result
from tests.harness.cluster import WAIT_SECONDS, until


def check_failover(admin, topic, before, live):
    """A leader changes only if its broker is gone, and then to the first live replica. Returns the new state."""
    topic.expect(isr=live)
    after = admin.describe(topic)
    for old, new in zip(before, after, strict=True):
        leader = next(it for it in [old.leader, *old.replicas] if it in live)
        equal((leader, old.replicas, live), (new.leader, new.replicas, new.isr), f"the state after {old}")
        equal(old.leader_epoch + (leader != old.leader), new.leader_epoch, f"the leader epoch after {old}")
    return after


@scenario
def e1_in_sync_replicas_follow_stops_and_restarts(cluster, admin):
    _, second, third = cluster.form(combined=3)
    topic = admin.create("testTopic", partitions=3, replication_factor=3)
    state, written = admin.describe(topic), []
    for step, live in (
        (second.stop, {1, 3}),
        (second.start, {1, 2, 3}),
        (third.kill, {1, 2}),
        (third.start, {1, 2, 3}),
    ):
        step()
        state = check_failover(admin, topic, state, live)
        written.append(step.__name__)
        for partition in range(3):
            topic.write(written[-1], partition=partition)
    admin.elect(topic, "preferred")
    topic.wait(lambda it: it.leader == it.replicas[0], "has its preferred leaders")
    for partition in range(3):
        topic.expect_stored(cluster.brokers, written, partition)


@scenario
def e4_preferred_leaders_return_at_the_next_check(cluster, admin):
    # Kafka 4 has no threshold for the imbalance, so the percentage must have no effect.
    settings = {"leader.imbalance.check.interval.seconds": 1, "leader.imbalance.per.broker.percentage": 100}
    first, *_, controller = cluster.form(controllers=1, brokers=4, settings=settings)
    topic = admin.create("second", partitions=16, replication_factor=3)
    first.stop()
    with refused(Error.PREFERRED_LEADER_NOT_AVAILABLE):
        admin.elect(topic, "preferred")
    first.start()
    topic.wait_in_sync()
    equal({2, 3, 4}, {it.leader for it in admin.describe(topic)}, "leaders after the restart")
    # The check was off until now, so that it could not race with the line above. It is on by default.
    controller.stop()
    del controller.settings["auto.leader.rebalance.enable"]
    controller.start()
    topic.wait(lambda it: it.leader == it.replicas[0], "has its preferred leaders")
    equal({1: 4, 2: 4, 3: 4, 4: 4}, Counter(it.leader for it in admin.describe(topic)), "leaders per broker")


@scenario
def e6_stale_replica_leads_only_after_an_unclean_election(cluster, admin):
    x, y, _ = cluster.form(controllers=1, brokers=2)
    topics = waiting, by_command, by_config = [admin.create(it, [1, 2]) for it in ("waiting", "command", "config")]
    for value, node in (("a", y), ("b", x)):
        for topic in topics:
            topic.write(value)
        node.stop()
    y.start()
    for topic in topics:
        topic.expect(leader=NO_LEADER, isr=set(), elr={x.id})
    admin.elect(by_command, "unclean")
    admin.configure("topics", by_config.name, {"unclean.leader.election.enable": "true"})
    for topic in (by_command, by_config):
        topic.expect(leader=y.id, isr={y.id})
        equal(["a"], topic.read(), "records after an unclean election")
        topic.write("c")
    (partition,) = admin.describe(waiting)
    equal((NO_LEADER, set(), {x.id}), (partition.leader, partition.isr, partition.elr), "leader, ISR and ELR")
    equal(Error.NOT_LEADER_OR_FOLLOWER, waiting.produce(y, batch("refused")), "producing without a leader")
    x.start()
    waiting.expect(leader=x.id, isr={1, 2}, elr=set())
    waiting.expect_stored([x, y], ["a", "b"])
    for topic in (by_command, by_config):
        topic.expect(leader=y.id, isr={1, 2})
        topic.expect_stored([x, y], ["a", "c"])


@scenario
def eligible_replica_leads_unless_it_restarted_uncleanly(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("eligible", [1, 2, 3], configs={"min.insync.replicas": 3})
    topic.write("committed")
    second.kill()
    third.stop()
    topic.expect(isr={1}, elr={2, 3})
    first.stop()
    second.start()
    topic.expect(leader=NO_LEADER, elr={1, 3})
    third.start()
    topic.expect(leader=3, isr={2, 3})
    first.start()
    topic.expect(leader=3, isr={1, 2, 3}, elr=set())
    equal(["committed"], topic.read(), "records")


@scenario
def e25_client_finds_the_new_leader_from_any_broker(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [1, 2, 3])
    producers = [Producer(client_config(node.bootstrap, {"enable.idempotence": True})) for node in cluster.brokers]

    def send_with_each(target, value):
        for producer in producers:
            producer.produce(target.name, value)
        equal([0, 0, 0], [producer.flush(WAIT_SECONDS) for producer in producers], "undelivered records")

    for producer in producers:
        equal({1, 2, 3}, set(producer.list_topics(timeout=WAIT_SECONDS).brokers), "brokers")
    send_with_each(topic, "before")
    first.kill()
    send_with_each(topic, "after")
    equal(["before"] * 3 + ["after"] * 3, topic.read(), "records")
    epoch = topic.expect(leader=2)[0].leader_epoch
    result = produce_result(topic.send(third, batch("misdirected")))
    equal(Error.NOT_LEADER_OR_FOLLOWER, result["ErrorCode"], "producing to a follower")
    equal({"LeaderId": 2, "LeaderEpoch": epoch}, result.get("CurrentLeader"), "the follower's hint")
    equal(Error.FENCED_LEADER_EPOCH, topic.fetch(second, leader_epoch=epoch - 1)["ErrorCode"], "an old epoch")
    equal(Error.UNKNOWN_LEADER_EPOCH, topic.fetch(second, leader_epoch=epoch + 1)["ErrorCode"], "a future epoch")
    later = admin.create("later", [3, 2])
    send_with_each(later, "new")
    equal(["new"] * 3, later.read(), "records of a new topic")


@scenario
def write_that_waits_during_a_handover_is_told_the_new_leader(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    topic = admin.create("orders", [1, 2, 3])
    topic.write("committed")
    admin.reassign(topic, [2, 1, 3])
    topic.expect(leader=1, replicas=[2, 1, 3])
    third.freeze()
    request = topic.send(first, batch("waiting"))
    topic.expect_stored([first], ["committed", "waiting"])
    admin.elect(topic, "preferred")
    response = request.response()
    result = response["Responses"][0]["PartitionResponses"][0]
    equal(Error.NOT_LEADER_OR_FOLLOWER, result["ErrorCode"], "the waiting write")
    equal({"LeaderId": 2, "LeaderEpoch": topic.partitions()[0].leader_epoch}, result.get("CurrentLeader"), "the hint")
    equal([second.port], [it["Port"] for it in response["NodeEndpoints"]], "the ports in the hint")


@scenario
def no_batch_overtakes_one_that_the_previous_leader_refused(cluster, admin):
    first, second, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("orders", [1, 2], configs={"min.insync.replicas": 2})
    topic.write("old")
    producer_id = new_producer_id(second)
    refused, later = batch("refused", producer_id, 0), batch("later", producer_id, 1)
    second.stop()
    topic.expect(isr={1})
    equal(Error.NOT_ENOUGH_REPLICAS, topic.produce(first, refused), "the first batch")
    second.start()
    topic.wait_in_sync()
    first.stop()
    first.start()
    topic.expect(leader=2, isr={1, 2})
    equal(Error.LEADER_NOT_AVAILABLE, topic.produce(second, later), "the second batch, on the next leader")
    topic.append(refused)
    topic.append(later)
    equal(["old", "refused", "later"], topic.read(), "records")


@scenario
def leader_that_nobody_reaches_hands_over(cluster, admin):
    settings = {"broker.session.timeout.ms": 3000, "replica.lag.time.max.ms": 4000}
    first, *_ = cluster.define(controllers=1, brokers=3, settings=settings)
    relay = Relay(first)
    cluster.start()
    busy, idle = admin.create("busy", [1, 2, 3], configs={"min.insync.replicas": 2}), admin.create("idle", [1, 2])
    busy.write("before")
    relay.block()
    busy.produce(first, batch("not copied"), acks=1)
    for topic in (busy, idle):
        topic.expect(leader=2)
        topic.write("after")
    equal(["before", "after"], busy.read(), "records")


@scenario
def frozen_leader_is_fenced_and_loses_no_acknowledged_record(cluster, admin):
    cluster.form(controllers=1, brokers=3, settings={"broker.session.timeout.ms": 2000})
    topic = admin.create("paused", [1, 2, 3])
    topic.write("before")
    topic.wait_in_sync()
    leader = topic.leader()
    leader.freeze()
    stale = topic.send(leader, batch("stale"))
    for node in cluster.brokers:
        until(lambda: leader.id not in node.live_brokers(), f"{node} sees that {leader} is fenced")
    topic.write("after")
    leader.thaw()
    equal(Error.NOT_LEADER_OR_FOLLOWER, produce_result(stale)["ErrorCode"], "the old leader's answer")
    topic.wait_in_sync()
    topic.expect_stored(cluster.brokers, ["before", "after"])


@scenario
def cluster_recovers_after_all_nodes_are_killed(cluster, admin):
    nodes = cluster.form(combined=3)
    topic = admin.create("durable", partitions=3, replication_factor=3, configs={"min.insync.replicas": 2})
    for partition in range(3):
        topic.write("before", partition=partition)
    for node in nodes:
        node.kill()
    cluster.start()
    topic.wait_in_sync()
    for partition in range(3):
        equal(["before"], topic.read(partition), f"partition {partition}")
        topic.write("after", partition=partition)
        topic.expect_stored(nodes, ["before", "after"], partition)


@extended_scenario
def thousand_replicas_per_broker_fail_over(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    topics = [admin.create(name, partitions=500, replication_factor=3) for name in ("left", "right")]
    states = [topic.wait_in_sync() for topic in topics]
    for step, live in ((first.kill, {2, 3}), (first.start, {1, 2, 3})):
        step()
        states = [check_failover(admin, topic, state, live) for topic, state in zip(topics, states)]
        topics[1].write(step.__name__, partition=499)
    topics[1].expect_stored(cluster.brokers, ["kill", "start"], partition=499)

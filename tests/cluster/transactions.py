"""Transactions survive the loss of coordinators, leaders and producers. The scenarios use both protocols."""

import copy
import itertools

from tests.cluster.steps.errors import Error, refused
from tests.cluster.steps.group import NO_OFFSET, OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import equal, extended_scenario, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic
from tests.cluster.steps.transaction import STATE_TOPIC, V1, V2, Connection, RawProducer
from tests.harness.cluster import until_equal

# All transactions have one coordinator, and so have all groups.
SETTINGS = {
    "transaction.state.log.num.partitions": 1,
    "offsets.topic.num.partitions": 1,
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
}
EACH_NODE_LEADS = ([1, 2, 3], [2, 3, 1], [3, 1, 2])
FENCED = (Error.PRODUCER_FENCED, Error.INVALID_PRODUCER_EPOCH)
SHORT_TIMEOUT_MS = 8000
# A leader looks into a transaction only after 30 s.
FORGOTTEN_SECONDS_MAX = 180


def both_protocols(cluster, name="writer", **options):
    return [RawProducer(cluster, f"{name}-{protocol.name}", protocol, **options) for protocol in (V1, V2)]


def write(producers, topic, word):
    """Each producer writes one value to all partitions. Returns the values."""
    values = [f"{word} by {producer.name}" for producer in producers]
    for partition in range(len(topic.partitions())):
        for producer, value in zip(producers, values):
            producer.write(topic, value, partition)
    return values


def send_offsets(producers, topic, offset):
    """Each producer sends the offset for a group of its own. Returns the groups."""
    groups = [Group(topic.cluster, producer.name) for producer in producers]
    for producer, group in zip(producers, groups):
        producer.send_offset(group, topic, offset)
    return groups


def end(producers, commits):
    for producer in producers:
        producer.end(commits)


def commit_without_markers(cluster, admin, producers):
    """Commits while the only replica of one partition is down, so that the coordinator cannot finish.

    Returns the node that is down, and the function that checks the result.
    """
    absent = next(node for node in cluster.brokers if node is not producers[0].coordinator())
    topics = [admin.create("spread", *EACH_NODE_LEADS), admin.create("held", [absent.id], configs={"min.insync.replicas": 1})]
    written = [write(producers, topic, "committed") for topic in topics]
    groups = send_offsets(producers, topics[0], 7)
    absent.kill()
    end(producers, commits=True)
    equal(["PrepareCommit"] * 2, [producer.state() for producer in producers], "the states")

    def check():
        for topic, values in zip(topics, written):
            topic.expect_committed(values)
        for producer, group in zip(producers, groups):
            group.expect_stable(topics[0], 7)
            until_equal("CompleteCommit", producer.state, f"the state of {producer.name}")

    return absent, check


@scenario
def open_transaction_continues_with_the_next_coordinator(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    topic, producers, committed = admin.create("spread", *EACH_NODE_LEADS), both_protocols(cluster), []
    for commits in (True, False):
        values = write(producers, topic, "before")
        coordinator = producers[0].coordinator()
        coordinator.kill()
        equal(["Ongoing"] * 2, [producer.state() for producer in producers], "the states after a failover")
        equal(committed, topic.read_committed(), "the committed values while the transactions are open")
        values += write(producers, topic, "after")
        end(producers, commits)
        committed += values if commits else []
        topic.expect_committed(committed)
        coordinator.start().wait_caught_up()


@scenario
def next_coordinator_finishes_an_acknowledged_commit(cluster, admin):
    # Two brokers are down at once, which three voters would not survive.
    cluster.form(controllers=1, brokers=3, settings=SETTINGS)
    producers = both_protocols(cluster)
    unanswered = [copy.copy(producer) for producer in producers]
    absent, check = commit_without_markers(cluster, admin, producers)
    producers[0].coordinator().kill()
    absent.start()
    check()
    # A producer that lost the response sends the same EndTxn again.
    end(unanswered, commits=True)
    equal([it.identity() for it in producers], [it.identity() for it in unanswered], "the producers after a retry")
    check()


@scenario
def acknowledged_commit_is_finished_after_all_nodes_are_killed(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    producers = both_protocols(cluster)
    _, check = commit_without_markers(cluster, admin, producers)
    for node in cluster.brokers:
        node.kill()
    cluster.start()
    check()
    topic = admin.create("later")
    values = write(producers, topic, "later")
    end(producers, commits=True)
    topic.expect_committed(values)


@scenario
def next_leader_knows_the_open_and_aborted_transactions(cluster, admin):
    nodes = cluster.form(combined=3, settings=SETTINGS)
    topic, committed = admin.create("orders", [1, 2, 3]), []
    for committer, aborter in itertools.permutations(both_protocols(cluster)):
        first_offset, visible = topic.offset(), list(committed)
        write([aborter], topic, "before")
        committed += [*write([committer], topic, "before"), "plain"]
        topic.write("plain")
        leader = topic.leader()
        leader.kill()
        equal(first_offset, topic.last_stable_offset(), "the last stable offset of the new leader")
        equal(visible, topic.read_committed(), "the committed values while the transactions are open")
        write([aborter], topic, "after")
        committed += write([committer], topic, "after")
        committer.end(commits=True)
        aborter.end(commits=False)
        topic.expect_committed(committed)
        # The first node gets the markers as a follower, and then serves them.
        leader.start().wait_caught_up()
        topic.wait_in_sync()
        admin.elect(topic, "preferred")
        topic.expect(leader=nodes[0].id)
        topic.expect_committed(committed)
    until_equal(1, lambda: len({topic.stored_bytes(node) for node in nodes}), "the number of different replicas")


@scenario
def transaction_times_out_although_its_producer_and_coordinator_are_gone(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    topic, producers = admin.create("orders"), both_protocols(cluster, timeout_ms=SHORT_TIMEOUT_MS)
    # The offsets topic is created before the timeout starts.
    for producer in producers:
        Group(cluster, producer.name).commit(topic, 1)
    write(producers, topic, "abandoned")
    groups = send_offsets(producers, topic, 2)
    topic.write("plain")
    producers[0].coordinator().kill()
    topic.expect_committed(["plain"])
    for producer, group in zip(producers, groups):
        group.expect_stable(topic, 1)
        with refused(*FENCED, Error.INVALID_TXN_STATE):
            producer.end(commits=True)
    topic.expect_committed(["plain"])


@scenario
def zombie_producer_is_fenced_everywhere(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    topic, untouched = admin.create("spread", *EACH_NODE_LEADS), admin.create("untouched")
    zombies = both_protocols(cluster)
    write(zombies, topic, "zombie")
    groups = send_offsets(zombies, topic, 1)
    successors = both_protocols(cluster)
    # InitProducerId returns only after the markers, so there is nothing to wait for.
    equal([False] * 3, list(map(topic.has_open_transaction, range(3))), "the partitions with an open transaction")
    equal([NO_OFFSET] * 2, [group.stable_offset(topic) for group in groups], "the offsets")
    values = write(successors, topic, "successor")
    send_offsets(successors, topic, 2)

    def expect_fenced():
        for zombie, group in zip(zombies, groups):
            for target, partition in ((topic, 0), (topic, 1), (topic, 2), (untouched, 0)):
                with refused(*FENCED):
                    zombie.write(target, "too late", partition)
            with refused(*FENCED):
                zombie.send_offset(group, topic, 99)
            for commits in (True, False):
                with refused(*FENCED):
                    zombie.end(commits)

    expect_fenced()
    successors[0].coordinator().kill()
    expect_fenced()
    end(successors, commits=True)
    topic.expect_committed(values)
    equal([], untouched.read(), "the values that the zombies added")
    for group in groups:
        group.expect_stable(topic, 2)


@scenario
def delayed_end_of_the_older_protocol_does_not_end_the_next_transaction(cluster, admin):
    """All transactions of a producer have the same epoch there, so only its connection shows that a request is old."""
    cluster.form(combined=3, settings=SETTINGS)
    topic, producer, committed = admin.create("spread", *EACH_NODE_LEADS), RawProducer(cluster, "writer", V1), []
    # A delayed commit would tear the second transaction, and a delayed abort would lose its first half.
    for commits in (True, False):
        producer.connection = old = Connection(producer.coordinator())
        first = write([producer], topic, "first")
        # The producer gives up on the EndTxn that is stuck in its connection, and repeats it on a new one.
        producer.connection = Connection(producer.coordinator())
        producer.end(commits)
        second = write([producer], topic, "second")
        try:
            response = old.call("end_txn", V1.end_txn, **producer.identity(), Committed=commits)
        except ConnectionError:
            response = None
        equal(None, response, "the response to the delayed EndTxn")
        equal("Ongoing", producer.state(), "the state of the second transaction")
        second += write([producer], topic, "rest of the second")
        producer.end(not commits)
        committed += first if commits else second
        topic.expect_committed(committed)


@scenario
def offsets_of_a_transaction_move_with_the_group_coordinator(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    topic, producers, offsets = admin.create("input"), both_protocols(cluster), Topic(cluster, OFFSETS_TOPIC)
    for producer in producers:
        Group(cluster, producer.name).commit(topic, 1)

    def finish(commits, before, after):
        for group in groups:
            equal((None, before), (group.stable_offset(topic), group.committed()), "the stable and the last offset")
        end(producers, commits)
        for group in groups:
            group.expect_stable(topic, after)

    groups = send_offsets(producers, topic, 2)
    first = groups[0].coordinator()
    first.kill()
    finish(commits=True, before=1, after=2)
    send_offsets(producers, topic, 3)
    first.start().wait_caught_up()
    offsets.wait_in_sync()
    admin.elect(offsets, "preferred")
    until_equal(first, groups[0].coordinator, "the group coordinator")
    finish(commits=False, before=2, after=2)
    # The next coordinator finds both results in the log.
    first.stop()
    for group in groups:
        group.expect_stable(topic, 2)


@extended_scenario
def leader_aborts_a_transaction_that_no_coordinator_knows(cluster, admin):
    """An unclean election in the transaction topic makes the coordinator forget."""
    settings = {"min.insync.replicas": 1, "transaction.state.log.min.isr": 1, "transaction.state.log.replication.factor": 2}
    cluster.form(controllers=1, brokers=3, settings=SETTINGS | settings)
    topic, kept, states = admin.create("spread", *EACH_NODE_LEADS), admin.create("kept"), Topic(cluster, STATE_TOPIC)
    known, forgotten = both_protocols(cluster, "known"), both_protocols(cluster, "forgotten")
    values = write(known, kept, "known")
    Group(cluster, "any").commit(topic, 1)
    coordinator = known[0].coordinator()
    (stale,) = (cluster[it] for it in states.wait_in_sync()[0].replicas if it != coordinator.id)
    stale.stop()
    # The stale replica does not even have the transactional ids of these two.
    lost = forgotten + both_protocols(cluster, "unknown")
    write(lost, topic, "lost")
    groups = send_offsets(lost, topic, 1)
    coordinator.stop()
    stale.start()
    states.expect(leader=NO_LEADER)
    admin.elect(states, "unclean")
    states.expect(leader=stale.id)
    coordinator.start()
    equal(["Ongoing", "Empty"], [known[0].state(), forgotten[0].state()], "the states after the election")
    topic.expect_committed([], FORGOTTEN_SECONDS_MAX)
    for producer, group in zip(lost, groups):
        group.expect_stable(topic, NO_OFFSET, FORGOTTEN_SECONDS_MAX)
        with refused(*FENCED, Error.INVALID_TXN_STATE, Error.INVALID_PRODUCER_ID_MAPPING):
            producer.end(commits=True)
    # These transactions are older still, but their coordinator knows them.
    equal(0, kept.last_stable_offset(), "the last stable offset below the known transactions")
    end(known, commits=True)
    kept.expect_committed(values)

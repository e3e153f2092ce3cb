"""What each `acks` level promises when a leader dies or followers fall behind."""

from tests.cluster.steps.errors import Error
from tests.cluster.steps.relay import Relay
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, scenario
from tests.cluster.steps.topic import ALL, batch, new_producer_id, produce_result
from tests.harness.cluster import until_equal


def expect_no_response(request):
    try:
        result = produce_result(request)
    except ConnectionError:
        return
    raise AssertionError(f"the leader answered before all in-sync replicas had the record: {result}")


@scenario
def e5_old_leader_drops_its_uncommitted_record(cluster, admin):
    a, b, c, _ = cluster.define(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    relay = Relay(a)
    cluster.start()
    topic = admin.create("messages", [1, 2, 3])
    topic.write("m1", "m2")
    b.freeze()
    c.freeze()
    relay.cut()
    equal(Error.NONE, topic.produce(a, batch("m3"), acks=1), "producing with acks=1")
    topic.expect_stored([a], ["m1", "m2", "m3"])
    a.kill()
    b.thaw()
    c.thaw()
    topic.expect(leader=b.id, isr={2, 3})
    topic.write("m4", "m5")
    a.start()
    topic.expect(leader=b.id, isr={1, 2, 3})
    for node in (a, b, c):
        equal({0: "m1", 1: "m2", 2: "m4", 3: "m5"}, admin.dump(topic, node), f"the log of {node}")


def kill_leader_during_sends(topic, leader, holders):
    """Sends a record at each level and kills the leader once `holders` have them. Resends the unanswered ones."""
    producer_id, written, pending = new_producer_id(leader), ["committed"], []
    for value, acks in {"acks-0": 0, "acks-1": 1, "acks-all": ALL, "idempotent": ALL}.items():
        records = batch(value, producer_id if value == "idempotent" else None)
        request = topic.send(leader, records, acks)
        written.append(value)
        topic.expect_stored(holders, written)
        if acks == 1:
            equal(Error.NONE, produce_result(request)["ErrorCode"], "producing with acks=1")
        elif acks == ALL:
            pending.append((request, records))
    leader.kill()
    for node in topic.cluster.nodes:
        if node.is_frozen:
            node.thaw()
    for request, records in pending:
        expect_no_response(request)
        topic.append(records)


@scenario
def e13_leader_dies_before_followers_copy(cluster, admin):
    leader, *_ = cluster.define(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    relay = Relay(leader)
    cluster.start()
    topic = admin.create("acks", [1, 2, 3])
    topic.write("committed")
    relay.cut()
    kill_leader_during_sends(topic, leader, holders=[leader])
    survivors = ["committed", "acks-all", "idempotent"]
    equal(survivors, topic.read(), "records")
    leader.start()
    topic.expect_stored(cluster.brokers, survivors)


@scenario
def e13_leader_dies_after_copying_and_before_answering(cluster, admin):
    leader, successor, slow, _ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    topic = admin.create("acks", [1, 2, 3])
    topic.write("committed")
    slow.freeze()
    kill_leader_during_sends(topic, leader, holders=[leader, successor])
    equal(["committed", "acks-0", "acks-1", "acks-all", "idempotent", "acks-all"], topic.read(), "records")


@scenario
def acks_all_needs_the_minimum_of_in_sync_replicas(cluster, admin):
    settings = {**NO_TIMEOUTS, "min.insync.replicas": 2}
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings=settings)
    strict, lenient = (
        admin.create("strict", [1, 2]),
        admin.create("lenient", [1, 2], configs={"min.insync.replicas": 1}),
    )
    strict.write("committed")
    follower.freeze()
    equal(Error.REQUEST_TIMED_OUT, strict.produce(leader, batch("timed out"), timeout_ms=50), "a silent follower")
    follower.kill()
    strict.expect(isr={1})
    lenient.write("alone")
    equal(Error.NOT_ENOUGH_REPLICAS, strict.produce(leader, batch("refused")), "acks=all below the minimum")
    equal(Error.NONE, strict.produce(leader, batch("acks-1"), acks=1), "acks=1 below the minimum")
    equal(["committed"], strict.read(), "visible records below the minimum")
    follower.start()
    until_equal(["committed", "timed out", "acks-1"], strict.read, "the list of visible records")
    strict.write("recovered")


@scenario
def waiting_write_outlasts_a_dip_below_the_minimum_of_in_sync_replicas(cluster, admin):
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings=NO_TIMEOUTS)
    topic = admin.create("strict", [1, 2], configs={"min.insync.replicas": 2})
    topic.write("committed")
    follower.freeze()
    request = topic.send(leader, batch("waiting"))
    topic.expect_stored([leader], ["committed", "waiting"])
    follower.kill()
    topic.expect(isr={1})
    follower.start()
    equal(Error.NONE, produce_result(request)["ErrorCode"], "the waiting write")
    equal(["committed", "waiting"], topic.read(), "records")

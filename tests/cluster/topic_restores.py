"""`topic restore` brings one topic back while the cluster runs."""

from tests.cluster.pipeline_results import ONE_NODE
from tests.cluster.processors import upload
from tests.cluster.steps.admin import config_on
from tests.cluster.steps.backups import archive_of, back_up, command, copy_of, create_prices, expect_prices, restore, with_backups
from tests.cluster.steps.errors import Error
from tests.cluster.steps.group import Group
from tests.cluster.steps.operator import Http
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import Topic, batch, new_producer_id, numbered
from tests.cluster.steps.transaction import V2, RawProducer
from tests.cluster.validators import INVALID_RECORD
from tests.harness import wire
from tests.harness.cluster import until, until_equal

FAST_CLEANING = {"log.cleaner.backoff.ms": 100}
AMOUNTS = """
pipelines:
  {topic}-amounts:
    from: {topic}
    steps:
      - map: {{amount: value.amount}}
    to: {topic}-amounts
"""


def restoring(cluster):
    found = Http(cluster.brokers[0]).health()["faults"]
    return " ".join(fault["detail"] for fault in found if fault["code"] == "restoring_topic")


@scenario
def a_deleted_topic_comes_back_with_its_offsets_and_configuration(cluster, admin):
    cluster.form(combined=3, settings=with_backups(cluster) | FAST_CLEANING)
    events = admin.create("events", partitions=3, replication_factor=3, configs={"retention.ms": 123_456_789})
    events.write(*numbered(5))
    events.write(*numbered(3), partition=1)
    command(cluster, "topic", "trim", "events", "--before", "2", "--partitions", "0", "--yes")
    command(cluster, "topic", "trim", "events", "--before", "3", "--partitions", "1", "--yes")
    Group(cluster, "readers").commit(events, 4)

    prices = create_prices(cluster, admin)
    first = back_up(cluster)
    events.write("later")
    last = back_up(cluster)

    contains(command(cluster, "topic", "restore", "events", code=1), "topic events exists", "--as")
    contains(command(cluster, "topic", "restore", "unknown", code=1), "has no topic unknown")
    contains(command(cluster, "topic", "restore", "__consumer_offsets", "--as", "mine", code=1), "is internal")
    contains(command(cluster, "topic", "restore", "events", "--at", first, "--as", "earlier"), "restored topic earlier")
    equal(numbered(5)[2:], Topic(cluster, "earlier").read(), "the records of the first point")

    contains(command(cluster, "topic", "restore", "events", "--at", "-5d", "--as", "old", code=1), "no backup point that early")

    # The newest point lacks one topic, and has another by the name of the second.
    admin.delete(events)
    admin.delete(prices)
    namesake = admin.create("events", partitions=1, replication_factor=3)
    back_up(cluster)
    admin.delete(namesake)
    contains(command(cluster, "topic", "restore", "events", code=1), "deleted and created again", f"choose it with --at {last}")
    contains(command(cluster, "topic", "restore", "events", "--at", last, "--offsets"), "3 partitions, and the offsets of 1 group")
    command(cluster, "topic", "restore", "prices")

    equal([*numbered(5)[2:], "later"], events.read(), "the records")
    bounds = [(events.offset(wire.EARLIEST, partition), events.offset(wire.LATEST, partition)) for partition in range(3)]
    equal([(2, 6), (3, 3), (0, 0)], bounds, "the offsets")
    equal(4, Group(cluster, "readers").committed(), "the offset of the group")
    equal("123456789", config_on(cluster[1], "topics", "events", "retention.ms"), "the retention")
    expect_prices(prices)

    # The followers have it too, and the next point.
    events.leader().stop()
    events.write("new")
    equal((2, [*numbered(5)[2:], "later", "new"]), (events.offset(wire.EARLIEST), events.read()), "the records of the next leader")
    again = back_up(cluster)
    command(cluster, "topic", "restore", "prices", "--at", again, "--as", "again")
    expect_prices(Topic(cluster, "again"))


@scenario
def transactions_end_as_the_point_has_decided_and_producers_go_on(cluster, admin):
    cluster.form(combined=3, settings=with_backups(cluster))
    payments = admin.create("payments", [1, 2, 3])
    idempotent = new_producer_id(cluster[1])
    payments.append(batch("plain", idempotent))

    ended, open_one, decided = (RawProducer(cluster, name, V2) for name in ("ended", "open", "decided"))
    for value, commits in [("committed", True), ("aborted", False)]:
        ended.write(payments, value)
        ended.end(commits)
    for producer, offset in [(open_one, 1), (decided, 2)]:
        producer.write(payments, producer.name)
        producer.send_offset(Group(cluster, producer.name), payments, offset)

    # The commit is acknowledged, but the partition takes no marker.
    admin.configure("topics", "payments", {"min.insync.replicas": 3})
    cluster[3].stop()
    payments.expect(isr={1, 2})
    decided.end(True)
    point = back_up(cluster)
    equal("PrepareCommit", decided.state(), "the state after the point")
    cluster[3].start()
    payments.wait_in_sync()

    command(cluster, "topic", "restore", "payments", "--at", point, "--as", "copy", "--offsets")
    copy = Topic(cluster, "copy")
    assert not copy.has_open_transaction(), "a transaction is open"
    equal(["plain", "committed", "decided"], copy.read_committed(), "the committed records")
    equal(2, Group(cluster, "decided").stable_offset(copy), "the offset of the decided transaction")
    equal(-1, Group(cluster, "open").stable_offset(copy), "the offset of the open transaction")

    # These have the producer id and the sequence of a restored batch.
    copy.append(batch("same sequence", idempotent))
    open_one.write(copy, "goes on")
    open_one.end(True)
    copy.expect_committed(["plain", "committed", "decided", "same sequence", "goes on"])


@scenario
def a_restore_refuses_clients_until_it_is_whole_and_survives_its_leader(cluster, admin):
    cluster.form(combined=3, settings=with_backups(cluster))
    original = admin.create("orders", partitions=1, replication_factor=3)
    values = numbered(4, size=50_000)
    Group(cluster, "readers").commit(original, 0)
    for value in values:
        original.write(value)
        point = back_up(cluster)

    [last] = [path for path in archive_of(cluster).glob("logs/*/*/*.log") if values[-1].encode() in path.read_bytes()]
    content = last.read_bytes()
    last.unlink()
    contains(command(cluster, "topic", "restore", "orders", "--as", "copy", code=1), last.name, "until you delete the topic")

    copy = Topic(cluster, "copy")
    leader = copy.leader()
    until(lambda: restoring(cluster), "health names the cause", lambda text: last.name in text)
    equal(Error.NOT_LEADER_OR_FOLLOWER, copy.produce(leader, batch("early")), "the answer to a producer")
    equal(Error.NOT_LEADER_OR_FOLLOWER, copy.fetch(leader)["ErrorCode"], "the answer to a consumer")
    contains(command(cluster, "topic", "alter", "copy", "--unset", "millstream.restore.from", code=1), "delete the topic to cancel")

    back_up(cluster)
    with copy_of(cluster, combined=1) as single:
        last.write_bytes(content)
        contains(restore(single[1], cluster, "--single-node"), "Topic copy was itself being restored")

    leader.kill()
    equal(values, copy.read(), "the records")
    leader.start()
    copy.wait_in_sync()
    until(lambda: len({copy.stored_bytes(node) for node in cluster.nodes}) == 1, "the replicas are identical")

    # Any Kafka client can ask for a restore, and mistakes are named.
    for name, source, cause in [("a", "yesterday", "must be POINT/TOPIC"), ("b", f"{point}/unknown", "has no topic unknown")]:
        mistaken = admin.create(name, partitions=1, replication_factor=1, configs={"millstream.restore.from": source})
        until(lambda: restoring(cluster), f"health says {cause}", lambda text, cause=cause: cause in text)
        admin.delete(mistaken)
    wider = admin.create("wider", partitions=2, replication_factor=2, configs={"millstream.restore.from": f"{point}/orders/offsets"})
    equal([values, []], [wider.read(partition) for partition in (0, 1)], "the records of a topic with a further partition")
    equal(0, Group(cluster, "readers").stable_offset(wider), "the offset that the brokers have set")

    contains(command(cluster, "topic", "restore", "orders", "--as", "many", "--replicas", "4", code=1), "fewer with --replicas")
    command(cluster, "topic", "restore", "orders", "--as", "few", "--replicas", "1")
    equal([1], [len(partition.replicas) for partition in Topic(cluster, "few").partitions()], "the replicas")

    # A sweep may have missed the piece while it was away.
    command(cluster, "backup", "verify")
    until_equal([], lambda: Http(cluster[1]).health()["faults"], "the faults")


@scenario
def a_restored_topic_has_its_validator_and_its_records_come_back_without_the_module(cluster, admin):
    [node] = cluster.form(combined=1, settings=with_backups(cluster))
    orders = admin.create("orders", partitions=1)
    binding = {"validator": upload(cluster, "required-fields"), "config": {"fields": "id"}}
    node.api("PUT", "topics/orders/plugins", binding)
    orders.write('{"id":1}')
    back_up(cluster)
    admin.delete(orders)

    command(cluster, "topic", "restore", "orders")
    equal(binding, node.api("GET", "topics/orders/plugins"), "the plugins")
    equal(INVALID_RECORD, orders.produce(node, batch("{}")), "the answer to an invalid record")

    node.api("DELETE", "topics/orders/plugins")
    node.api("DELETE", f"modules/{binding['validator']}")
    command(cluster, "topic", "restore", "orders", "--as", "copy")
    copy = Topic(cluster, "copy")
    equal(['{"id":1}'], copy.read(), "the records")
    assert copy.produce(node, batch("{}")), "a record is accepted without its validator"
    node.api("DELETE", "topics/copy/plugins")
    copy.write("{}")


@scenario
def a_redriven_copy_stays_a_copy_in_a_restored_topic(cluster, admin):
    [node] = cluster.form(combined=1, settings=with_backups(cluster) | ONE_NODE)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    admin.create("prices", partitions=1)
    pipelines.writer.write([Record("prices", 0, "a", {}), Record("prices", 0, "a", {"amount": 2})])
    pipelines.apply(AMOUNTS.format(topic="prices"))
    pipelines.wait("prices-amounts", "has rejected a record", lambda status: status["steps"][0]["rejected"] == 1)
    pipelines.command("pipeline", "redrive", "prices-amounts")

    back_up(cluster)
    command(cluster, "topic", "restore", "prices", "--as", "first")
    pipelines.apply(AMOUNTS.format(topic="first"))

    # The second topic is restored from the first, in the way that is open to any Kafka client. Its reader starts while the ids are unknown.
    point = back_up(cluster)
    metadata = archive_of(cluster) / "points" / point / "metadata.checkpoint"
    hidden = metadata.rename(cluster.directory / "hidden")
    command(cluster, "topic", "create", "second", "--partitions", "1", "--config", f"millstream.restore.from={point}/first")
    until(lambda: restoring(cluster), "health names the cause", lambda text: metadata.name in text)
    pipelines.apply(AMOUNTS.format(topic="second"))
    hidden.rename(metadata)
    until_equal(Topic(cluster, "prices").read(), Topic(cluster, "second").read, "the records")

    for topic in ("first", "second"):
        equal({"amount": 2}, node.api("GET", f"topics/{topic}/latest?key=a")["value"], f"the latest value in {topic}")
        status = pipelines.wait(f"{topic}-amounts", "has read all", lambda status: status["lag"] == 0 and status["steps"][0]["received"])
        equal(2, status["steps"][0]["received"], f"the records that a pipeline takes from {topic}")

"""`backup restore` brings a cluster back as it was at a backup point, also beside the running original."""

import json
import re
import time

from tests.cluster.pipeline_results import ONE_NODE, THREE_NODES
from tests.cluster.steps import quorum
from tests.cluster.steps.admin import Admin, config_on
from tests.cluster.steps.backups import (
    COMPACTED,
    archive_of,
    back_up,
    command,
    copy_of,
    create_prices,
    expect_prices,
    restore,
    run,
    tools_of,
    with_backups,
)
from tests.cluster.steps.file_sinks import FileSinks, files_in, values_of
from tests.cluster.steps.group import Group
from tests.cluster.steps.operator import CommandLine, Http
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.postgres import postgres
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.sinks import Sinks, define_connections
from tests.cluster.steps.topic import Topic, all_topics, new_producer_id, numbered
from tests.cluster.steps.transaction import V2, RawProducer
from tests.harness import wire
from tests.harness.cluster import until, until_equal
from tests.harness.receiver import Receiver

RESTORED_AT = "millstream.restored.at.ms"
FAST_CLEANING = {"log.cleaner.backoff.ms": 100, "log.retention.check.interval.ms": 100, "log.initial.task.delay.ms": 0}
FILE = """
topics: { orders: { partitions: 1 } }
pipelines:
  firsts:
    from: orders
    steps:
      - dedupe: { by: value.id, within: 1d }
    to: first-orders
sinks:
  crm: { from: orders, start: earliest, http: { connection: crm } }
"""


def objects_of(cluster):
    """All that is never replaced."""
    files = (path for folder in ("owner", "logs/**/*.log", "points/*/*") for path in archive_of(cluster).glob(folder))
    return {path: path.read_bytes() for path in files}


def expect_whole(cluster):
    for topic in all_topics(cluster):
        topic.wait_in_sync()
    until_equal({node.id for node in cluster.controllers}, lambda: set(quorum.describe(cluster).voters), "the voters")
    until_equal([], lambda: Http(cluster.brokers[0]).health()["faults"], "the faults")
    for node in cluster.nodes:
        assert not re.search("unclean|truncat", node.log()), f"{node} has lost records:\n{node.log()}"


def wait_for_retention(cluster):
    """Once retention has deleted from a new topic twice, it has looked at all others."""
    fresh = Admin(cluster).create("fresh", partitions=1, configs={"retention.ms": 1})
    for count in (1, 2):
        fresh.write("gone")
        until_equal(count, lambda: fresh.offset(wire.EARLIEST), "the start of the new topic")


def send_orders(sinks, *ids):
    sinks.send((str(number), {"id": number}) for number in ids)


def expect_first_orders(pipelines, ids):
    def found():
        return [value["id"] for _, value, _ in pipelines.read("first-orders")["first-orders"]]

    until(found, "the pipeline has its last result", lambda results: ids[-1] in results)
    equal(ids, found(), "the results of the pipeline")


def fill(cluster, admin):
    """Writes what `expect_point` looks for, apart from the pipeline. Returns the producer whose transaction is open."""
    events = admin.create("events", partitions=2, replication_factor=3)
    events.write(*numbered(5))
    events.write(*numbered(3, size=100_000), partition=1)
    deleted = [{"Name": "events", "Partitions": [{"PartitionIndex": 0, "Offset": 2}]}]
    events.leader().call("delete_records", 2, Topics=deleted, TimeoutMs=10_000)
    Group(cluster, "readers").commit(events, 4)

    create_prices(cluster, admin)

    payments = admin.create("payments", partitions=1, replication_factor=3)
    producer = RawProducer(cluster, "payer", V2)
    for value, commits in [("committed", True), ("aborted", False)]:
        producer.write(payments, value)
        producer.end(commits)
    producer.write(payments, "open")
    return producer


def expect_point(copy, used_producer_id):
    events, payments = Topic(copy, "events"), Topic(copy, "payments")
    equal((2, numbered(5)[2:]), (events.offset(wire.EARLIEST), events.read()), "the start and the records of events-0")
    equal(numbered(3, size=100_000), events.read(1), "the records of events-1")
    equal(4, Group(copy, "readers").committed(), "the offset of the group")
    expect_prices(Topic(copy, "prices"))
    equal(["events", "payments", "prices"], sorted({"events", "payments", "prices", "later"} & {topic.name for topic in all_topics(copy)}), "the topics")

    assert new_producer_id(copy.brokers[0]) > used_producer_id, "a producer id is used again"
    events.write("new")
    equal(6, events.offset(), "the end of events-0")

    assert payments.has_open_transaction(), "the open transaction has ended"
    producer = RawProducer(copy, "payer", V2)
    producer.write(payments, "new")
    producer.end(True)
    payments.expect_committed(["committed", "new"])

    sinks = tools_of(copy, Sinks)
    contains(sinks.command("user", "list"), "ada")
    contains(sinks.command("schema", "list"), "names-value")
    send_orders(sinks, 2, 4, 5, 5)
    expect_first_orders(sinks, [1, 2, 3, 4, 5])
    sinks.wait("crm", "is paused", lambda status: status["state"] == "paused")


@scenario
def a_cluster_comes_back_beside_its_original_and_on_a_single_node(cluster, admin):
    with Receiver() as receiver:
        shared = FAST_CLEANING | define_connections(cluster, {"crm.url": receiver.url})
        cluster.form(combined=3, settings=THREE_NODES | shared | with_backups(cluster))
        producer = fill(cluster, admin)

        sinks = tools_of(cluster, Sinks)
        (schema := cluster.directory / "name.avsc").write_text('"string"')
        sinks.command("schema", "register", "names-value", schema)
        sinks.api("PUT", "users/ada", {"password": "a long enough password"})
        sinks.apply(FILE)
        # The pipeline and the sink are still at work.
        send_orders(sinks, 1, 2, 1, 3)
        point = back_up(cluster)

        # The original goes on.
        producer.end(True)
        send_orders(sinks, 4, 6)
        Topic(cluster, "events").write("later")
        admin.create("later", partitions=1)
        used_producer_id = max(map(new_producer_id, cluster.brokers))
        receiver.wait_delivered(6)
        back_up(cluster)
        objects = objects_of(cluster)

        with copy_of(cluster, THREE_NODES | shared, combined=3) as copy:
            outputs = [restore(node, cluster, "--at", point) for node in copy.nodes]
            contains(outputs[0], f"--at {point}", "paused until `millstream sink resume NAME`: crm.")
            equal(1, len({output.splitlines()[-1] for output in outputs}), "the number of founding marks")

            # A majority is enough, and the last node joins it.
            copy.start(copy[3], copy[2])
            equal(numbered(5)[2:], Topic(copy, "events").read(), "the records on two nodes")
            copy.start(copy[1])
            expect_whole(copy)
            expect_point(copy, used_producer_id)
            back_up(copy)

        with copy_of(cluster, ONE_NODE | shared, combined=1) as single:
            restore(single[1], cluster, "--at", point, "--single-node")
            single.start()
            expect_whole(single)
            expect_point(single, used_producer_id)

        equal(6, len({request.headers["webhook-id"] for request in receiver.requests}), "the messages that the receiver has got")
        assert objects.items() <= objects_of(cluster).items(), "the archive of the original has changed"
        equal([*numbered(5)[2:], "later"], Topic(cluster, "events").read(), "the records of the original")
        expect_first_orders(sinks, [1, 2, 3, 4, 6])
        quorum.expect_voters(cluster, cluster.nodes)
        back_up(cluster)


@scenario
def controllers_without_a_list_and_brokers_with_several_disks_are_restored(cluster, admin):
    cluster.form(controllers=3, brokers=3, settings=with_backups(cluster) | {"replica.fetch.max.bytes": 2500})
    values = numbered(10, size=50_000)
    spread = admin.create("spread", *[[1, 2, 3]] * 4)
    moving = admin.create("moving", [1])
    moving.write(*values)
    for partition in range(4):
        spread.write(*values[:2], partition=partition)
    admin.reassign(moving, [2], throttle=1024)
    cluster[3].kill()
    spread.expect(isr={1, 2})
    back_up(cluster)
    equal({"moving": ([2], [1])}, admin.reassignments(), "the moves at the point")

    with copy_of(cluster, controllers=3, brokers=3) as copy:
        controllers = ",".join(node.controller_address for node in copy.nodes if node.is_controller)
        for node in copy.nodes:
            disks = [node.data_directory / name for name in ("a", "b")]
            node.settings |= {"controller.quorum.voters": None, "controller.quorum.bootstrap.servers": controllers}
            node.settings |= {"log.dirs": ",".join(map(str, disks)), "metadata.log.dir": node.log_directory}
            restore(node, cluster)
        equal([2, 2], [len(list((copy[3].data_directory / name).glob("spread-*"))) for name in "ab"], "the replicas on each disk")

        copy.start(*reversed(copy.nodes))
        expect_whole(copy)
        Topic(copy, "moving").expect(replicas=[2])
        equal(values, Topic(copy, "moving").read(), "the records of the topic that was moving")
        equal(None, config_on(copy[1], "topics", "moving", "leader.replication.throttled.replicas") or None, "the throttle")

        # The broker that was down has the records too, and each disk is known by now.
        for node in (copy[1], copy[2]):
            node.stop()
        for partition in range(4):
            equal(values[:2], Topic(copy, "spread").read(partition), f"the records of spread-{partition}")


@scenario
def a_restore_refuses_mistakes_and_can_be_repeated_and_keeps_old_records(cluster, admin):
    [original] = cluster.form(combined=1, settings=with_backups(cluster))
    # The original checks its retention only every few minutes.
    old = admin.create("old", partitions=1, configs={"retention.ms": 3_600_000})
    tools_of(cluster, Pipelines).writer.write([Record("old", 0, "key", "value", 1_000_000, is_stamped=True)])
    until(lambda: not old.has_open_transaction(), "the record is committed")
    point = back_up(cluster)

    with copy_of(cluster, FAST_CLEANING, combined=1) as copy:
        node = copy[1]
        (alias := cluster.directory / "alias").symlink_to(archive_of(cluster))
        for settings, options, reason in [
            ({"millstream.archive.url": archive_of(cluster).as_uri() + "/"}, [], "is the same as --from"),
            ({"millstream.archive.url": alias.as_uri()}, [], "names an archive that has backups"),
            ({"millstream.cluster.id": "another"}, [], f"the backup is of cluster {cluster.id}"),
            ({"controller.quorum.bootstrap.servers": original.controller_address}, [], "names a running quorum"),
            ({"controller.quorum.bootstrap.servers": original.controller_address}, ["--single-node"], "names another controller"),
            ({"log.dirs": original.log_directory}, [], "is not empty"),
            ({}, ["--at", "2001-01-01T00:00:00Z"], "no backup point that early"),
        ]:
            overrides = [f"--set={key}={value}" for key, value in settings.items()]
            contains(restore(node, cluster, *overrides, *options, code=1), reason)
            assert not node.log_directory.exists(), f"a restore that says {reason!r} has written"

        [piece] = [path for path in archive_of(cluster).glob("logs/*/*/*.log") if b'"value"' in path.read_bytes()]
        content = piece.read_bytes()
        piece.write_bytes(content.replace(b'"value"', b'"other"'))
        contains(restore(node, cluster, code=1), "cannot restore old-0", piece.name)
        piece.unlink()
        contains(restore(node, cluster, code=1), piece.name, "missing")
        contains(run("serve", "--config", node.config_file, code=1), "unfinished restore")

        piece.write_bytes(content)
        contains(restore(node, cluster), f"restored from point {point}")
        contains(restore(node, cluster, code=1), "is not empty")
        copy.start()

        wait_for_retention(copy)
        equal(['"value"'], Topic(copy, "old").read_committed(), "the records of the restored topic")
        contains(CommandLine(node).notes(), "a restore has suspended retention by time for 1 topic")

        run("--bootstrap", node.bootstrap, "config", "unset", "--topic", "old", RESTORED_AT)
        until(CommandLine(node).notes, "the note is gone", lambda notes: "restore" not in notes)


@scenario
def the_size_limit_takes_no_key_from_a_restored_log_that_waits_for_compaction(cluster, admin):
    cluster.form(combined=1, settings=with_backups(cluster) | FAST_CLEANING)
    stock = admin.create("stock", partitions=1, configs=COMPACTED | {"cleanup.policy": "compact,delete"})
    for keys in ("abc", "def", *["xy"] * 5, "z"):
        for key in keys:
            time.sleep(0.01)
            stock.write(key * 200_000, key=key)
        back_up(cluster)

    # The log has 1.8 MB, and its archive has 3.4 MB.
    until_equal(9, lambda: len(stock.read()), "the records after compaction")
    admin.configure("topics", "stock", {"retention.bytes": 1_900_000, "segment.bytes": 1 << 20})
    back_up(cluster)

    with copy_of(cluster, FAST_CLEANING | {"log.cleaner.enable": "false"}, combined=1) as copy:
        restore(copy[1], cluster)
        copy.start()
        back_up(copy)
        command(copy, "topic", "restore", "stock", "--as", "again")
        wait_for_retention(copy)

        for name in ("stock", "again"):
            restored = Topic(copy, name)
            equal(set("abcdefxyz"), {value[0] for value in restored.read()}, f"the keys of {name}")
            command(copy, "config", "unset", "--topic", name, RESTORED_AT)
            until(lambda restored=restored: restored.offset(wire.EARLIEST) > 0, f"the limit applies to {name} again")


@scenario
def resumed_sinks_deliver_new_records_at_offsets_that_the_original_has_used(cluster, _admin):
    lake = cluster.directory / "lake"
    targets = {
        "crm": {"http": {"connection": "crm"}},
        "lake": {"files": {"connection": "lake", "prefix": "orders", "every": "1s"}},
        "rows": {"postgres": {"connection": "reports", "table": "orders"}},
    }
    file = {"topics": {"orders": {"partitions": 1}}, "sinks": {name: {"from": "orders", "start": "earliest"} | target for name, target in targets.items()}}

    with Receiver() as receiver, postgres() as database:
        database.run("CREATE TABLE orders (id int)")
        settings = ONE_NODE | define_connections(cluster, {"crm.url": receiver.url, "lake.url": lake.as_uri(), "reports.url": database.url})
        cluster.form(combined=1, settings=settings | with_backups(cluster))
        sinks = tools_of(cluster, FileSinks)
        sinks.apply(json.dumps(file))

        def delivered():
            # A receiver ignores a message whose id it knows.
            messages = {request.headers["webhook-id"]: request.value for request in reversed(receiver.requests.copy())}
            found = [messages.values(), values_of(files_in(lake)), database.rows("SELECT id FROM orders")]
            return [sorted({value["id"] for value in values}) for values in found]

        send_orders(sinks, 1)
        until_equal([[1]] * 3, delivered, "the first delivery")
        # The sinks are behind at the point, so the next file of the original begins with a restored record.
        for name in targets:
            sinks.command("sink", "pause", name)
            sinks.wait(name, "is paused", lambda status: status["state"] == "paused")
        send_orders(sinks, 2)
        back_up(cluster)
        send_orders(sinks, 3, 4)
        for name in targets:
            sinks.command("sink", "resume", name)
        until_equal([[1, 2, 3, 4]] * 3, delivered, "the deliveries of the original")

        with copy_of(cluster, settings, combined=1) as copy:
            restore(copy[1], cluster)
            copy.start()
            restored = tools_of(copy, FileSinks)
            send_orders(restored, 5, 6, 7)
            restored.apply(json.dumps(file))
            for name in targets:
                restored.command("sink", "resume", name)
            until_equal([[1, 2, 3, 4, 5, 6, 7]] * 3, delivered, "the deliveries of the copy")

            send_orders(sinks, 8)
            until_equal([[1, 2, 3, 4, 5, 6, 7, 8]] * 3, delivered, "the deliveries of both")
            for tools in (sinks, restored):
                equal([0, 0, 0], [tools.settle(name)["rejected"] for name in targets], "the dead letters")

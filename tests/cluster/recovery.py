"""Disasters, and the ways back that docs/operations/recovery.md describes. The scenarios run its commands."""

import json
import os
import re
import shutil
import subprocess

from tests.cluster.steps.operator import CommandLine
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic, numbered
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, Cluster, until, until_equal

VALUES = numbered(20)
SETTINGS = {"min.insync.replicas": 2, "broker.session.timeout.ms": 4000}
SECTIONS = {
    section.split("\n", 1)[0]: re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    for section in (harness.ROOT / "docs/operations/recovery.md").read_text().split("\n## ")[1:]
}


def run(commands, node):
    """Runs a block of the manual in the node's directory. Returns whether it succeeds."""
    script = f'millstream() {{ "$BINARY" "$@"; }}\n{commands}'
    variables = {"BINARY": harness.binary().resolve(), "MILLSTREAM_BOOTSTRAP": node.bootstrap}
    options = {"cwd": node.directory, "env": os.environ | variables, "timeout": WAIT_SECONDS}
    ended = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, **options)
    return ended.returncode == 0 or Failure(ended.stdout + ended.stderr)


class Failure(str):
    """The output of commands that failed."""

    def __bool__(self):
        return False


def succeed(commands, node):
    assert (outcome := run(commands, node)), f"{commands}{outcome}"


def crash(*nodes):
    """As at a power failure, no node sees the others end."""
    for node in nodes:
        node.freeze()
    for node in nodes:
        node.kill()


def snapshot(node):
    node.freeze()
    copy = shutil.copytree(node.data_directory, node.directory / "snapshot")
    node.thaw()
    return copy


def restore(node, copy):
    node.wipe()
    shutil.copytree(copy, node.data_directory)


def faults(node):
    return {fault["code"]: fault for fault in CommandLine(node).health()["faults"]}


@scenario
def two_nodes_serve_after_a_crash_of_all_and_the_third_is_replaced(cluster, admin):
    (check,), (wait,) = SECTIONS["All nodes crashed"], SECTIONS["One node is lost"]
    first, second, third = cluster.form(combined=3, settings=SETTINGS)
    topic = admin.create("orders", [3, 1, 2])
    by_default = admin.create("default", [3, 1, 2], [1, 2, 3], configs={"min.insync.replicas": 1})
    for each in (topic, by_default):
        each.write(*VALUES)
        each.wait_in_sync()
    crash(first, second, third)
    cluster.start(first, second)
    by_default.expect(isr={1, 2})
    equal(VALUES, by_default.read(), "the records of a topic that needs one replica in sync")
    topic.expect(isr={1, 2})
    topic.write("after")
    until(lambda: run(check, first), "health names the missing node")
    third.wipe()
    third.start()
    succeed(wait, first)
    topic.expect_stored(cluster.brokers, [*VALUES, "after"])


@scenario
def last_leader_from_an_old_snapshot_does_not_lead(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3, settings=SETTINGS)
    topic = admin.create("orders", [3, 1, 2])
    topic.write(*VALUES[:2])
    old = snapshot(third)
    topic.write(*VALUES[2:])
    for node in (first, second, third):
        node.kill()
        until(lambda: all(node.id not in it.live_brokers() for it in cluster.brokers), f"{node} is fenced")
    restore(third, old)
    third.start()
    topic.expect(leader=NO_LEADER)
    contains(faults(third)["offline_partitions"]["remedy"], "Start broker")
    first.start()
    topic.expect(leader=first.id, isr={1, 3})
    second.start()
    topic.expect_stored(cluster.brokers, VALUES)
    until_equal({}, lambda: faults(first), "the faults")


@scenario
def replica_that_lost_a_segment_in_a_crash_of_all_waits_for_the_intact_one(cluster, admin):
    damaged, intact, stale = cluster.form(combined=3, settings=SETTINGS)
    topics = [admin.create(it, [2, 1, 3], configs={"internal.segment.bytes": 1024}) for it in ("first", "last")]
    stale.kill()
    for topic in topics:
        topic.expect(isr={1, 2})
        topic.write(*VALUES)
    crash(damaged, intact)
    for topic, position in zip(topics, (0, -1), strict=True):
        topic.segments(damaged)[position].unlink()
    cluster.start(damaged, stale)
    for topic in topics:
        topic.expect(leader=NO_LEADER)
    intact.start()
    for topic in topics:
        topic.expect_stored(cluster.brokers, VALUES)
    until_equal({}, lambda: faults(intact), "the faults")


@scenario
def intact_node_keeps_its_records_from_a_quorum_that_went_back_to_a_snapshot(cluster, admin):
    dump, recover = SECTIONS["A snapshot rolled the metadata back"]
    nodes = cluster.form(combined=3, settings=SETTINGS)
    leader = admin.describe_quorum().leader
    intact, restored, stale = sorted(nodes, key=lambda node: node.id != leader)
    topic = admin.create("orders", [intact.id, restored.id, stale.id])
    topic.write(*VALUES[:2])
    topic.wait_in_sync()
    old = snapshot(restored)
    stale.kill()
    topic.expect(isr={intact.id, restored.id})
    topic.write(*VALUES[2:])
    forked_at = admin.describe_quorum().high_watermark
    admin.create("later", [intact.id]).write("later")
    # The node learns with a short delay which metadata it must never give up.
    checkpoint = intact.log_directory / "__cluster_metadata-0/committed-offset-checkpoint"
    until(lambda: int(checkpoint.read_text().split()[-1]) > forked_at, "the checkpoint moves")
    crash(intact, restored)
    restore(restored, old)
    cluster.start(restored, stale)

    intact.launch()
    equal(1, intact.wait_exit(), "the exit code")
    contains(intact.log(), "the controllers have lost metadata")
    succeed(dump, intact)
    lines = map(json.loads, (intact.directory / "saved.json").read_text().splitlines())
    equal(VALUES, [line["value"] for line in lines if "value" in line], "the saved records")
    crash(restored, stale)
    succeed(recover, intact)
    intact.start()
    admin.elect(topic, "unclean")
    for node in (restored, stale):
        node.wipe()
    cluster.start()
    topic.expect_stored(cluster.brokers, VALUES)
    equal(["later"], Topic(cluster, "later").read(), "the topic that the snapshot lacked")


@scenario
def cluster_starts_from_snapshots_that_were_taken_one_after_the_other(cluster, admin):
    nodes = cluster.form(combined=3, settings=SETTINGS)
    topic = admin.create("orders", [1, 2, 3])
    topic.write(*VALUES)
    copies = {}
    for node in nodes:
        admin.create(f"before-{node.id}", [1, 2, 3]).wait_in_sync()
        copies[node] = snapshot(node)

    crash(*nodes)
    for node, copy in copies.items():
        restore(node, copy)
        # A busy machine can take long to start the last node.
        node.settings["controller.quorum.election.timeout.ms"] = 3000
    cluster.start()

    topic.expect_stored(nodes, VALUES)
    Topic(cluster, "before-3").write("later")


@scenario
def backup_on_new_addresses_keeps_a_topic_that_the_running_original_has_deleted(cluster, admin):
    originals = cluster.form(combined=3, brokers=1, settings=SETTINGS)
    topic = admin.create("orders", [4, 3, 1])
    topic.write(*VALUES)
    crash(*originals)

    with Cluster() as copy:
        copy.id = cluster.id
        for original, node in zip(originals, copy.define(combined=3, brokers=1, settings=SETTINGS), strict=True):
            shutil.copytree(original.data_directory, node.data_directory)

        cluster.start()
        admin.delete(topic)
        copy.start()
        Topic(copy, "orders").write("after")
        equal([*VALUES, "after"], Topic(copy, "orders").read(), "the records of the copy")

        metadata = b"".join(path.read_bytes() for path in originals[0].log_directory.glob("__cluster_metadata-0/*.log"))
        for port in (port for node in copy.nodes for port in (node.port, node.controller_port)):
            assert b"127.0.0.1" + port.to_bytes(2) not in metadata, f"the original has recorded port {port} of the copy"


@extended_scenario
def lower_retention_and_a_trim_free_the_full_disk_of_a_follower(cluster, admin):
    settings = {"log.retention.check.interval.ms": 500, "log.initial.task.delay.ms": 0, "millstream.log.reserve.bytes": 1 << 20}
    leader, follower = cluster.define(combined=1, brokers=1, settings=settings)
    follower.data_directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", follower.data_directory], check=True)
    remedies = {"expiring": "config set --topic expiring retention.ms=1", "trimmed": "topic trim trimmed --before end --yes"}

    try:
        cluster.start()
        for name, remedy in remedies.items():
            topic = admin.create(name, [leader.id, follower.id], configs={"min.insync.replicas": 1})
            topic.write(*numbered(36, 500_000), acks=1)
            topic.expect(isr={leader.id})

            succeed(f"millstream {remedy}", leader)
            topic.wait_in_sync()
        topic.write("after")
        equal({36: "after"}, topic.stored(follower), "the records of the follower")
    finally:
        subprocess.run(["umount", "--lazy", follower.data_directory], check=True)


@scenario
def unclean_election_takes_the_longest_log_and_health_names_what_it_cost(cluster, admin):
    (elect,), (dump, produce, delete) = SECTIONS["Partitions stay offline"], SECTIONS["Records were truncated"]
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [1, 2, 3])
    for node, value in ((first, "on three"), (second, "on two"), (third, "on one")):
        topic.write(value)
        node.kill()
    cluster.start(first, second)
    topic.expect(leader=NO_LEADER)
    succeed(elect, first)
    topic.expect(leader=second.id, isr={1, 2})
    equal(["on three", "on two"], topic.read(), "records")

    third.start()
    fault = until(lambda: faults(first).get("truncated_records"), "health reports the truncation")
    equal(["orders-0"], fault["partitions"], "the partitions")
    succeed(dump, third)
    lines = map(json.loads, (third.directory / "lost.json").read_text().splitlines())
    equal(["on one"], [line["value"] for line in lines if "value" in line], "the saved records")
    succeed(produce, third)
    equal(["on three", "on two", "on one"], topic.read(), "records after the saved ones were produced again")
    succeed(delete, third)
    until_equal({}, lambda: faults(first), "the faults")


@scenario
def last_node_recovers_the_quorum_and_the_cluster_grows_back(cluster, admin):
    recover, elect, add_voters = SECTIONS["The quorum is lost"]
    first, *lost = cluster.form(combined=3, settings=SETTINGS)
    topic = admin.create("orders", [3, 1, 2])
    topic.write(*VALUES)
    topic.wait_in_sync()
    crash(first, *lost)
    # As if the crash had come before the first checkpoint of the high watermark.
    (first.log_directory / "replication-offset-checkpoint").unlink(missing_ok=True)
    succeed(recover, first)
    first.start()
    topic.expect(leader=NO_LEADER)
    succeed(elect, first)
    topic.expect(leader=first.id)
    contains(run("millstream topic consume orders --exit", first), "until enough replicas are in sync")
    for node in lost:
        node.wipe()
    cluster.start()
    succeed(add_voters, first)
    until_equal({}, lambda: faults(first), "the faults")
    topic.write("after")
    topic.expect_stored(cluster.brokers, [*VALUES, "after"])

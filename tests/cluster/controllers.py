"""The controller quorum: failover, changes of voters, and snapshots."""

import shutil
import subprocess

from tests.cluster.steps import quorum
from tests.cluster.steps.admin import Admin, config_on
from tests.cluster.steps.errors import Error, refused
from tests.cluster.steps.operator import CommandLine
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import Topic
from tests.harness import server as harness
from tests.harness.cluster import (
    BROKER,
    COMBINED,
    CONTROLLER,
    WAIT_SECONDS,
    Cluster,
    Node,
    claim_port,
    until,
    until_equal,
)

EAGER_SNAPSHOTS = {
    "metadata.log.max.record.bytes.between.snapshots": 1024,
    "internal.metadata.log.segment.bytes": 4096,
    "metadata.max.retention.bytes": 1,
    "internal.metadata.delete.delay.millis": 0,
}


def announce_leader(cluster, node, leader, epoch):
    """Sends the BeginQuorumEpoch request of `leader` to `node` and returns the error code."""
    partition = {"VoterDirectoryId": quorum.directory_id(node), "LeaderId": leader.id, "LeaderEpoch": epoch}
    response = node.call_controller(
        "begin_quorum_epoch",
        1,
        ClusterId=cluster.id,
        VoterId=node.id,
        Topics=[{"TopicName": quorum.METADATA_TOPIC, "Partitions": [partition]}],
        LeaderEndpoints=[{"Name": "CONTROLLER", "Host": "127.0.0.1", "Port": leader.controller_port}],
    )
    return response["Topics"][0]["Partitions"][0]["ErrorCode"]


@scenario
def e24_new_controller_finishes_pending_work(cluster, admin):
    leaving, *_ = cluster.form(controllers=3, brokers=3)
    topic = admin.create("pending", [1, 2, 3])
    topic.write("before")
    before = admin.describe_quorum()
    old = cluster[before.leader]
    # The controller is frozen first, so that it cannot handle the two changes.
    old.freeze()
    leaving.kill()
    joining = cluster.add(4, BROKER).launch()
    old.kill()
    joining.wait_ready()
    topic.expect(leader=2, isr={2, 3})
    until_equal({2, 3, 4}, joining.live_brokers, "the broker list")
    after = admin.describe_quorum()
    # A split vote uses up an epoch, so the step can be larger than one.
    assert after.epoch > before.epoch and after.leader != old.id, (before, after)
    for node in cluster.controllers:
        equal(Error.FENCED_LEADER_EPOCH, announce_leader(cluster, node, old, before.epoch), f"the old epoch on {node}")
    old.start()
    quorum.wait_caught_up(cluster, old)
    equal(["before"], topic.read(), "records")


@scenario
def frozen_controller_follows_its_successor(cluster, admin):
    cluster.form(controllers=3, brokers=1)
    old = quorum.leader(cluster)
    old.freeze()
    epoch = quorum.describe(cluster).epoch
    topic = admin.create("meanwhile", [1])
    old.thaw()
    quorum.wait_caught_up(cluster, old)
    assert quorum.describe(cluster).epoch >= epoch
    quorum.leader(cluster).kill()
    admin.create("afterwards", [1])
    topic.write("record")


@scenario
def controller_without_a_majority_resigns_while_brokers_serve(cluster, admin):
    cluster.form(controllers=3, brokers=2)
    topic = admin.create("served", [1, 2])
    topic.write("before")
    leader = quorum.leader(cluster)
    followers = [node for node in cluster.controllers if node is not leader]
    for node in followers:
        node.kill()
    wanted = [{"Name": "uncommitted", "NumPartitions": 1, "ReplicationFactor": 1}]
    (result,) = leader.call_controller("create_topics", 7, Topics=wanted)["Topics"]
    assert result["ErrorCode"] in (Error.NOT_CONTROLLER, Error.REQUEST_TIMED_OUT), result
    until_equal(None, lambda: quorum.led_by(leader), "the quorum that the old leader describes")
    equal(["before"], topic.read(), "records")
    # The other two never saw the topic. Their log wins, and the old leader truncates its own.
    leader.kill()
    cluster.start(*followers)
    admin.create("committed", [1, 2]).write("record")
    leader.start()
    quorum.wait_caught_up(cluster, leader)
    assert b"uncommitted" not in Topic(cluster, quorum.METADATA_TOPIC).stored_bytes(leader)
    equal([[], []], [Topic(cluster, "uncommitted").seen_by(node) for node in cluster.brokers], "the uncommitted topic")


@scenario
def voters_are_added_and_removed_one_at_a_time(cluster, admin):
    broker, founder = cluster.form(controllers=1, brokers=1)
    topic = admin.create("kept", [1])
    voters = [founder]
    for node_id in (102, 103):
        node = cluster.add(node_id, CONTROLLER).start()
        quorum.wait_caught_up(cluster, node)
        quorum.expect_voters(cluster, voters)
        admin.add_voter(node)
        voters.append(node)
    equal({101, 102, 103}, set(admin.describe_quorum().voters), "voters")
    with refused(Error.DUPLICATE_VOTER):
        admin.add_voter(voters[1])
    with refused(Error.VOTER_NOT_FOUND):
        admin.remove_voter(102, quorum.directory_id(founder))
    # The broker's own keys name only the founder, so it must learn the other voters from the log.
    quorum.wait_caught_up(cluster, broker)
    while len(voters) > 1:
        leaving = voters.pop(0)
        admin.remove_voter(leaving.id, quorum.directory_id(leaving))
        quorum.expect_voters(cluster, voters)
        leaving.stop()
        admin.create(f"without-{leaving.id}", [1])
    topic.write("record")


@scenario
def wiped_voters_take_their_votes_back_in_turn(cluster: Cluster, admin: Admin) -> None:
    nodes = cluster.form(combined=3)
    topic = admin.create("kept", [1, 2, 3])
    topic.write("before")
    # The lowest id founded the cluster, and it must not do so again.
    for wiped in nodes[:2]:
        wiped.kill()
        wiped.wipe()
        cluster.start()
        wiped.wait_caught_up()
        quorum.expect_voters(cluster, nodes)
    nodes[2].stop()
    admin.create("needs-the-new-votes", [1, 2])
    topic.write("after")
    topic.expect_stored(cluster.brokers, ["before", "after"])


@scenario
def nodes_catch_up_from_a_snapshot(cluster, admin):
    first, second, away = cluster.form(combined=3, settings=EAGER_SNAPSHOTS)
    kept, deleted = admin.create("kept", [1, 2, 3]), admin.create("deleted", [3, 1])
    kept.write("before")
    away.stop()
    admin.delete(deleted)
    created = admin.create("created", [1, 3], configs={"retention.ms": 123_456_789})
    created.write("meanwhile")
    missed, log = quorum.describe(cluster).high_watermark, Topic(cluster, quorum.METADATA_TOPIC)

    def grow_log():
        admin.configure("topics", kept.name, {"retention.ms": 10**9 + quorum.describe(cluster).high_watermark})
        return min(int(log.segments(node)[0].stem) for node in (first, second))

    until(grow_log, f"the metadata log starts after offset {missed}", lambda start: start > missed)
    cluster.start(away, cluster.add(4, COMBINED), cluster.add(5, BROKER))
    for node in cluster.brokers:
        equal([], deleted.seen_by(node), f"the deleted topic on {node}")
        equal("123456789", config_on(node, "topics", created.name, "retention.ms"), f"the config on {node}")
    created.wait_in_sync()
    first.kill()
    equal(["meanwhile"], created.read(), "records on the node that was away")
    away.kill()
    cluster.start()
    kept.wait_in_sync()
    equal(["before"], kept.read(), "records after a restart from snapshots")


@scenario
def snapshot_takes_a_returning_node_past_a_corrupt_metadata_batch(cluster, admin):
    first, away = cluster.form(combined=1, brokers=1, settings={"metadata.log.max.record.bytes.between.snapshots": 1024})
    away.stop()
    topic = admin.create("needle", [1])
    damaged, (segment,) = quorum.describe(cluster).high_watermark, Topic(cluster, quorum.METADATA_TOPIC).segments(first)

    def grow_log():
        admin.configure("topics", topic.name, {"retention.ms": 10**9 + quorum.describe(cluster).high_watermark})
        return max(int(path.name[:20]) for path in segment.parent.glob("0*.checkpoint"))

    until(grow_log, "a snapshot covers the topic", lambda end: end > damaged)
    with open(segment, "r+b") as file:
        file.seek(file.read().index(b"needle"))
        file.write(b"N")
    cluster.start(away)
    equal(1, len(topic.seen_by(away)), "the partitions that the returning node knows")


@scenario
def voters_elect_a_leader_after_all_their_addresses_changed(cluster, admin):
    nodes = cluster.form(combined=3)
    topic = admin.create("kept", [1, 2, 3])
    topic.write("before")
    for node in nodes:
        node.kill()
        node.controller_port = claim_port()
        node.controller_address = f"127.0.0.1:{node.controller_port}"
        node.settings["listeners"] = f"PLAINTEXT://{node.bootstrap},CONTROLLER://{node.controller_address}"
    for node in nodes:
        node.settings["controller.quorum.voters"] = ",".join(f"{it.id}@{it.controller_address}" for it in nodes)
    cluster.start()
    until_equal({it.id: it.controller_port for it in nodes}, lambda: quorum.describe(cluster).ports, "the voters' ports")
    topic.wait_in_sync()
    equal(["before"], topic.read(), "records")


@scenario
def wiped_voter_that_founds_again_stays_out_of_the_first_quorum(cluster, _admin):
    nodes = cluster.form(combined=3)
    before = quorum.describe(cluster)
    leader, wiped = cluster[before.leader], next(it for it in nodes if it.id != before.leader)
    wiped.kill()
    wiped.wipe()
    wiped.settings["controller.quorum.voters"] = f"{wiped.id}@{wiped.controller_address}"
    wiped.start()
    equal(Error.INVALID_VOTER_KEY, announce_leader(cluster, wiped, leader, before.epoch + 5), "the answer")
    equal(1, quorum.led_by(wiped).epoch, "the epoch of the second quorum")


@scenario
def removal_that_depends_on_a_voter_that_just_died_is_refused(cluster, admin):
    nodes = cluster.form(combined=3)
    for node in nodes:
        quorum.wait_caught_up(cluster, node)
    leader = quorum.leader(cluster)
    dead, leaving = (it for it in nodes if it is not leader)
    dead.kill()
    # After this commit, no fetch of the dead voter is still on its way.
    admin.create("before", [leader.id])
    fields = {"ClusterId": cluster.id, "VoterId": leaving.id, "VoterDirectoryId": quorum.directory_id(leaving)}
    assert leader.call_controller("remove_raft_voter", 0, **fields)["ErrorCode"], "the voter was removed"
    quorum.expect_voters(cluster, nodes)


def recover(node: Node, *options: str) -> tuple[int, str]:
    command = [harness.binary(), "cluster", "recover", "--config", node.config_file, *options]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS)
    return result.returncode, result.stdout + result.stderr


@scenario
def survivor_recovers_the_quorum_and_old_voters_stay_out(cluster: Cluster, admin: Admin) -> None:
    nodes = survivor, second, third = cluster.form(combined=3)
    topic = admin.create("kept", [1, 2, 3])
    topic.write("before")
    contains(recover(survivor, "--yes")[1], "in use by another process")
    survivor.stop()
    admin.create("lost", [2, 3])
    until(lambda: recover(survivor)[1], "the recovery is refused", lambda it: "needs no recovery" in it)
    second.kill()
    third.kill()
    contains(recover(survivor)[1], "lose their vote: 2, 3", "--yes")
    equal(0, recover(survivor, "--yes")[0], "the exit code of the recovery")
    survivor.start()
    quorum.expect_voters(cluster, [survivor])
    CommandLine(survivor).elect(topic, unclean=True)
    equal(["before"], topic.read(), "records")
    for node in [second.launch(), third.launch()]:
        equal(1, node.wait_exit(), f"the exit code of {node}")
        contains(node.log(), "cluster recover")
        node.wipe()
    cluster.start()
    for node in (second, third):
        quorum.wait_caught_up(cluster, node)
        admin.add_voter(node)
    topic.wait_in_sync()
    topic.expect_stored(nodes, ["before"])


@scenario
def voter_copies_a_corrupt_or_missing_metadata_log_and_keeps_its_partitions(cluster: Cluster, admin: Admin) -> None:
    _, second, third = cluster.form(combined=3)
    topic, log = admin.create("needle", [2], [3]), Topic(cluster, quorum.METADATA_TOPIC)

    def flip_bit(node):
        with open(log.segments(node)[0], "r+b") as file:
            file.seek(file.read().index(b"needle"))
            file.write(b"N")

    def remove(node):
        shutil.rmtree(log.segments(node)[0].parent)

    for partition, (node, damage) in enumerate([(second, flip_bit), (third, remove)]):
        topic.write("only copy", partition=partition)
        before = quorum.describe(cluster).voters[node.id]
        node.stop()
        damage(node)
        cluster.start()
        node.wait_caught_up()
        assert quorum.describe(cluster).voters[node.id] != before, f"{node} votes as the replica that lost its log"
        equal(["only copy"], topic.read(partition), "records")


@extended_scenario
def a_stopped_controller_is_unregistered_until_it_returns(cluster, admin):
    broker, *controllers = cluster.form(controllers=3, brokers=1)
    active = cluster[admin.describe_quorum().leader]
    standby = next(it for it in controllers if it is not active)

    def expect_registered(nodes):
        def registered():
            return {it["BrokerId"] for it in active.call_controller("describe_cluster", 1, EndpointType=2)["Brokers"]}

        until_equal({it.id for it in nodes}, registered, "the registered controllers")

    expect_registered(controllers)
    standby.stop()
    errors = [broker.call("unregister_controller", 0, ControllerId=it.id)["ErrorCode"] for it in (active, standby, standby)]
    equal([Error.INVALID_REQUEST, Error.NONE, Error.CONTROLLER_ID_NOT_REGISTERED], errors, "the errors")
    expect_registered(set(controllers) - {standby})
    standby.start()
    expect_registered(controllers)

"""When an empty node founds a cluster, and when it must wait or join instead."""

import re

from tests.cluster.steps import quorum
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import Topic
from tests.harness.cluster import COMBINED, Cluster, until

NO_QUORUM_KEYS = {"process.roles": None, "controller.quorum.bootstrap.servers": None, "millstream.cluster.id": None}


def expect_waiting(node, missing):
    pattern = rf"waiting.*{re.escape(missing.controller_address)}: Connection refused"
    until(lambda: re.search(pattern, node.log()), f"{node} says that it waits for {missing}")
    assert node.ready_line not in node.log(), f"{node} serves clients"
    logs = node.log_directory.glob(f"{quorum.METADATA_TOPIC}-0/*.log")
    assert not any(path.stat().st_size for path in logs), f"{node} has written a metadata log"


def expect_one_cluster(cluster, voters):
    quorum.expect_voters(cluster, voters)
    for node in cluster.brokers:
        equal(cluster.id, node.call("metadata", 12)["ClusterId"], f"the cluster id of {node}")
        quorum.wait_caught_up(cluster, node)


@scenario
def node_without_quorum_keys_founds_a_cluster_that_others_join(cluster, _admin):
    first = cluster.add(1, COMBINED, NO_QUORUM_KEYS).start()
    cluster.id = quorum.stored_property(first, "cluster.id")
    cluster.start(cluster.add(2, COMBINED))
    expect_one_cluster(cluster, voters=[first])


@scenario
def listed_voters_wait_until_all_have_answered(cluster, _admin):
    first, second, third = cluster.define(combined=3)
    # These two are a majority and include the lowest id.
    for node in (first.launch(), second.launch()):
        expect_waiting(node, third)
    cluster.start(third)
    expect_one_cluster(cluster, voters=[first, second, third])


@scenario
def listed_voters_wait_for_the_lowest_id(cluster, _admin):
    first, second, third = cluster.define(combined=3)
    for node in (second.launch(), third.launch()):
        expect_waiting(node, first)
    # A crash while waiting leaves nothing that prevents founding.
    third.kill()
    cluster.start()
    expect_one_cluster(cluster, voters=[first, second, third])


@scenario
def listed_voters_found_nothing_without_a_cluster_id(cluster, _admin):
    nodes = cluster.define(combined=3, settings={"millstream.cluster.id": None})
    for node in [node.launch() for node in nodes]:
        equal(1, node.wait_exit(), f"the exit code of {node}")
        contains(node.log(), "millstream.cluster.id")
        node.settings["millstream.cluster.id"] = cluster.id
    cluster.start()
    expect_one_cluster(cluster, voters=nodes)


@scenario
def node_that_names_another_controller_waits_and_joins_without_a_vote(cluster, _admin):
    founder, joiner = cluster.add(2, COMBINED), cluster.add(1, COMBINED)
    expect_waiting(joiner.launch(), founder)
    cluster.start(founder)
    expect_one_cluster(cluster, voters=[founder])


@scenario
def empty_majority_joins_the_cluster_of_a_listed_voter(cluster, admin):
    *_, third = cluster.define(combined=3)
    third.settings["controller.quorum.voters"] = f"3@{third.controller_address}"
    third.start()
    topic = admin.create("existing", [3])
    topic.write("kept")
    cluster.start()
    expect_one_cluster(cluster, voters=[third])
    equal(["kept"], topic.read(), "records")


@scenario
def broker_refuses_a_cluster_that_was_founded_again(cluster: Cluster, admin: Admin) -> None:
    broker, controller = cluster.form(controllers=1, brokers=1)
    topic = admin.create("kept", [1])
    topic.write("record")
    broker.stop()
    controller.stop()
    volume = controller.data_directory.rename(controller.directory / "volume")
    stored = Topic(cluster, quorum.METADATA_TOPIC).stored_bytes(broker)
    controller.start()
    equal(1, broker.launch().wait_exit(), "the exit code of the broker")
    contains(broker.log(), "another founding")
    equal(stored, Topic(cluster, quorum.METADATA_TOPIC).stored_bytes(broker), "the broker's metadata log")
    assert (broker.log_directory / ".kafka_cleanshutdown").exists(), "the clean shutdown is forgotten"
    controller.stop()
    controller.wipe()
    volume.rename(controller.data_directory)
    cluster.start()
    equal(["record"], topic.read(), "records")

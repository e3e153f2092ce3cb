"""Brokers that join and leave, and the nodes that a cluster must refuse."""

import shutil

from tests.cluster.acl_matrix import acl
from tests.cluster.group_protocols import AUTHORIZER, USER
from tests.cluster.steps import quorum
from tests.cluster.steps.admin import ALL_BROKERS, Admin, config_on
from tests.cluster.steps.errors import Error
from tests.cluster.steps.scenario import NO_TIMEOUTS, contains, equal, scenario
from tests.cluster.steps.topic import batch
from tests.harness.cluster import BROKER, COMBINED, Cluster, new_cluster_id, until_equal


def registrations(node):
    """For each registered broker, its port and whether it is fenced."""
    brokers = node.call("describe_cluster", 2, IncludeFencedBrokers=True)["Brokers"]
    return {broker["BrokerId"]: (broker["Port"], broker["IsFenced"]) for broker in brokers}


def refusal(node):
    """Starts a node that must fail without serving clients, and returns its error message."""
    # A node that only gives up at this timeout fails the scenario.
    node.settings["initial.broker.registration.timeout.ms"] = 600_000
    equal(1, node.launch().wait_exit(), f"the exit code of {node}")
    assert node.ready_line not in node.log(), f"{node} served clients"
    return node.log().rpartition("error: ")[2]


@scenario
def brokers_join_leave_and_are_unregistered(cluster, admin):
    first = cluster.add(1, COMBINED).start()
    second = cluster.add(2, BROKER)
    by_voters = {
        "controller.quorum.bootstrap.servers": None,
        "controller.quorum.voters": f"1@{first.controller_address}",
    }
    third = cluster.add(3, BROKER, by_voters)
    cluster.start()
    topic = admin.create("spread", partitions=3, replication_factor=1)
    equal({1, 2, 3}, {it.leader for it in admin.describe(topic)}, "leaders")
    third.stop()
    running = {1: (first.port, False), 2: (second.port, False)}
    for node in (first, second):
        until_equal({1, 2}, node.live_brokers, f"the broker list of {node}")
        equal({**running, 3: (third.port, True)}, registrations(node), "registrations")
    equal([[1], [2], [3]], sorted(it.replicas for it in topic.partitions()), "replicas")
    admin.unregister(third)
    until_equal(running, lambda: registrations(second), "the list of registrations")


@scenario
def e23_second_broker_with_a_live_id_is_refused(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    topic = admin.create("undisturbed", [2, 1, 3], [1, 2, 3])
    topic.write("before")
    before = admin.describe(topic), registrations(first)
    twin = cluster.add(2, BROKER)
    contains(refusal(twin), "node.id")
    equal([], topic.directories(twin), "replicas on the second broker")
    topic.write("after")
    equal(before, (admin.describe(topic), registrations(first)), "partitions and registrations")
    topic.expect_stored(cluster.brokers, ["before", "after"])


@scenario
def crashed_broker_returns_while_another_has_its_old_address(cluster: Cluster, admin: Admin) -> None:
    cluster.form(controllers=1, brokers=2)
    swap_addresses_after_a_crash(cluster, admin)


@scenario
def broker_that_refuses_to_describe_itself_is_not_taken_for_a_duplicate(cluster: Cluster, admin: Admin) -> None:
    cluster.form(controllers=1, brokers=2, settings=AUTHORIZER)
    # With an ACL on the cluster, the brokers are denied its other operations, such as DescribeConfigs.
    admin.call("create_acls", 3, Creations=[acl(USER, "ClusterAction Cluster")])
    swap_addresses_after_a_crash(cluster, admin)


def swap_addresses_after_a_crash(cluster: Cluster, admin: Admin) -> None:
    (controller,), (mover, crashed) = cluster.controllers, cluster.brokers
    topic = admin.create("kept", [crashed.id])
    topic.write("before")

    # The controller does not see the crash, so it keeps the broker's registration for one more session.
    mover.stop()
    controller.kill()
    crashed.kill()
    mover.port, crashed.port = crashed.port, mover.port
    for broker in (mover, crashed):
        broker.bootstrap = f"127.0.0.1:{broker.port}"
        broker.settings["listeners"] = f"PLAINTEXT://{broker.bootstrap}"

    for node in (controller, mover, crashed):
        node.start()
    topic.write("after")
    topic.expect_stored([crashed], ["before", "after"])


@scenario
def clone_of_a_running_node_is_refused(cluster: Cluster, admin: Admin) -> None:
    cluster.form(combined=3, brokers=1, settings=NO_TIMEOUTS)
    topic = admin.create("undisturbed", [3, 4])
    topic.write("before")
    for original in (cluster[3], cluster[4]):
        clone = cluster.add(original.id, original.settings["process.roles"])
        original.stop()
        shutil.copytree(original.data_directory, clone.data_directory)
        original.start()
        clone.settings["advertised.listeners"] = original.settings["listeners"]
        contains(refusal(clone), "duplicate node.id")
        # With addresses of its own, a voter's clone still must not reach the quorum.
        clone.settings |= {key: original.settings.get(key) for key in ("controller.quorum.voters", "advertised.listeners")}
        contains(refusal(clone), f"{'controller' if original.is_controller else 'broker'} {original.id} is already running")
    topic.wait_in_sync()
    topic.write("after")
    topic.expect_stored([cluster[3], cluster[4]], ["before", "after"])


@scenario
def directory_of_another_cluster_is_refused(cluster, admin):
    other_id = new_cluster_id()
    stranger = cluster.add(2, COMBINED, {"millstream.cluster.id": other_id}).start()
    topic = admin.create("foreign", [2])
    topic.write("kept")
    stranger.stop()
    own_settings = dict(stranger.settings)
    member = cluster.add(1, COMBINED)
    for node in (member, stranger):
        node.settings["controller.quorum.bootstrap.servers"] = member.controller_address
    member.start()
    stranger.settings["millstream.cluster.id"] = cluster.id
    contains(refusal(stranger), other_id, cluster.id)
    # Without the key, only the controller's answer reveals the mistake.
    stranger.settings["millstream.cluster.id"] = None
    contains(refusal(stranger), other_id, cluster.id)
    equal({1}, set(registrations(member)), "registered brokers")
    member.stop()
    stranger.settings = own_settings
    stranger.start()
    equal(["kept"], topic.read(), "records of the other cluster")


@scenario
def broker_with_another_cluster_id_is_refused(cluster, _admin):
    (member,) = cluster.form(combined=1)
    other_id = new_cluster_id()
    contains(refusal(cluster.add(2, BROKER, {"millstream.cluster.id": other_id})), other_id)
    equal({1}, set(registrations(member)), "registered brokers")
    quorum.expect_voters(cluster, [member])


@scenario
def dynamic_configs_take_effect_on_all_brokers(cluster, admin):
    nodes = cluster.form(combined=1, brokers=2)
    topic = admin.create("limited", [1], [2], [3])
    large = batch("x" * 2000)

    def expect_limits(*limits):
        for partition, (node, limit) in enumerate(zip(nodes, limits)):
            until_equal(str(limit), lambda: config_on(node, "topics", topic.name, "max.message.bytes"), "the limit")
            code = Error.MESSAGE_TOO_LARGE if len(large) > limit else Error.NONE
            until_equal(code, lambda: topic.produce(node, large, partition=partition), f"the answer of {node}")

    cluster[3].stop()
    admin.configure("brokers", ALL_BROKERS, {"message.max.bytes": 1000})
    cluster.start()
    expect_limits(1000, 1000, 1000)
    admin.configure("brokers", 2, {"message.max.bytes": 3000})
    expect_limits(1000, 3000, 1000)
    admin.configure("topics", topic.name, {"max.message.bytes": 4000})
    expect_limits(4000, 4000, 4000)
    admin.configure("topics", topic.name, {"max.message.bytes": None})
    expect_limits(1000, 3000, 1000)

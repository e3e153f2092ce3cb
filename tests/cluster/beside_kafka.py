"""Clusters that mix Millstream with Apache Kafka 4.4.0."""

import contextlib
import itertools
import signal

from confluent_kafka import Consumer

from tests.clients.protocol.members import ConsumerMember, settle
from tests.cluster import tombstones
from tests.cluster.processors import upload
from tests.cluster.steps import kafka_tools, share_group, transaction
from tests.cluster.steps.admin import config_on
from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.load import LibrdkafkaLoad, client_config
from tests.cluster.steps.producers import JavaProducer, both_clients
from tests.cluster.steps.scenario import contains, equal, extended_scenario
from tests.cluster.steps.topic import Topic, all_topics
from tests.harness import wire
from tests.harness.cluster import BROKER, CONTROLLER, Node, until, until_equal

UNSERVED_FEATURES = ("streams.version",)
TRANSACTION_FEATURE = "transaction.version"
SETTINGS = {
    "offsets.topic.replication.factor": 2,
    "transaction.state.log.replication.factor": 2,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 1,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    # Kafka also uses this interval as the timeout of a heartbeat.
    "broker.heartbeat.interval.ms": None,
}


class KafkaNode(Node):
    ready_line = "Kafka Server started"
    stop_code = 128 + signal.SIGTERM

    def command(self):
        logging = f"-Dlog4j2.configurationFile={kafka_tools.PEER / 'log4j2-broker.xml'}"
        return kafka_tools.command("kafka.Kafka", self.config_file, java_options=logging)


def add_kafka(cluster, node_id, roles, *format_arguments):
    node = cluster.add(node_id, roles, kind=KafkaNode)
    node.write_config()
    arguments = ["format", "--cluster-id", cluster.id, "--config", node.config_file, *format_arguments]
    kafka_tools.run("storage", *arguments, is_quiet=True)
    return node


def exchange_leadership(cluster, admin, kafka, ours):
    """Millstream follows and then leads. Leadership moves both ways by election, by a clean stop and by kill -9."""
    topic = admin.create("mixed", [kafka.id, ours.id])
    # Millstream asks for the offsets topic, and must not leave its settings to the controller.
    until(lambda: ours.call("find_coordinator", 3, Key="any")["ErrorCode"] == 0, "a coordinator exists")
    equal([2] * 4, [len(it.replicas) for it in Topic(cluster, OFFSETS_TOPIC).partitions()], "the offsets topic")
    equal("compact", config_on(kafka, "topics", OFFSETS_TOPIC, "cleanup.policy"), "its cleanup policy")
    with LibrdkafkaLoad(topic) as load:
        topic.expect(leader=kafka.id, isr={kafka.id, ours.id})
        for replicas in ([ours.id, kafka.id], [kafka.id, ours.id]):
            admin.reassign(topic, replicas)
            admin.finish_reassignment(topic, replicas)
            admin.elect(topic, "preferred")
            topic.expect(leader=replicas[0], isr=set(replicas))
            load.wait_for_progress()
        for end, successor in ((kafka.stop, ours), (ours.stop, kafka), (kafka.kill, ours), (ours.kill, kafka)):
            end()
            topic.expect(leader=successor.id, isr={successor.id})
            load.wait_for_progress()
            cluster.start()
            for each in all_topics(cluster):
                each.wait_in_sync()
            load.wait_for_progress()
    topic.expect_stored([kafka, ours], topic.read())


def under_kafka_controller(cluster, *features_at_level_zero):
    """Starts a Kafka broker and a Millstream broker, and returns them."""
    cluster.settings |= SETTINGS
    levels = (f"--feature={name}=0" for name in (*UNSERVED_FEATURES, *features_at_level_zero))
    add_kafka(cluster, 101, CONTROLLER, "--standalone", *levels)
    kafka, ours = add_kafka(cluster, 1, BROKER), cluster.add(2, BROKER)
    cluster.start()
    return kafka, ours


def under_our_controller(cluster):
    cluster.settings |= SETTINGS
    cluster.add(101, CONTROLLER)
    ours, kafka = cluster.add(1, BROKER), add_kafka(cluster, 2, BROKER)
    cluster.start()
    return kafka, ours


@extended_scenario
def our_broker_follows_and_leads_under_a_kafka_controller(cluster, admin):
    exchange_leadership(cluster, admin, *under_kafka_controller(cluster))


@extended_scenario
def kafka_controller_with_higher_feature_levels_refuses_our_broker(cluster, _admin):
    add_kafka(cluster, 101, CONTROLLER, "--standalone").start()
    ours = cluster.add(1, BROKER, {"initial.broker.registration.timeout.ms": 600_000})
    equal(1, ours.launch().wait_exit(), "the exit code")
    assert ours.ready_line not in ours.log(), "the broker served clients"
    contains(ours.log().rpartition("error: ")[2], "feature")


@extended_scenario
def validator_on_a_kafka_broker_is_a_fault(cluster, admin):
    cluster.settings |= SETTINGS
    cluster.add(101, CONTROLLER)
    ours = cluster.add(1, BROKER)
    cluster.start()
    orders = admin.create("orders", [1])
    ours.api("PUT", "topics/orders/plugins", {"validator": upload(cluster, "required-fields"), "config": {"fields": "id"}})
    add_kafka(cluster, 2, BROKER).start()

    def exposed():
        return [it["partitions"] for it in ours.api("GET", "cluster/health")["faults"] if it["code"] == "unenforced_validator"]

    for replicas, expected in (([1, 2], [["orders-0"]]), ([1], [])):
        admin.reassign(orders, replicas)
        until_equal(expected, exposed, "the partitions whose validator can be bypassed")


@extended_scenario
def kafka_broker_follows_and_leads_under_our_controller(cluster, admin):
    exchange_leadership(cluster, admin, *under_our_controller(cluster))


@extended_scenario
def key_that_kafka_has_deleted_does_not_return_with_our_absent_replica(cluster, admin):
    cluster.settings |= SETTINGS | {"log.cleaner.backoff.ms": 100}
    cluster.add(101, CONTROLLER)
    kafka, ours = add_kafka(cluster, 1, BROKER), cluster.add(2, BROKER)
    cluster.start()
    topic = admin.create("users", [1, 2], configs=tombstones.COMPACTED)
    topic.write("personal data", key="erased")
    topic.expect_stored([ours], ["personal data"])
    ours.stop()
    offset = topic.append(wire.batch_of([(b"erased", None)]))
    until(lambda: (tombstones.churn(topic, kafka) or 0) > offset, "Kafka has removed the tombstone")
    ours.start()
    tombstones.lead(topic, admin, ours)
    equal({"value"}, set(topic.read()), "the values")


# A Kafka broker offers an API that it forwards only if the controller serves it.
FORWARDED_APIS = {
    19: "CreateTopics", 20: "DeleteTopics", 30: "CreateAcls", 31: "DeleteAcls", 33: "AlterConfigs",
    37: "CreatePartitions", 38: "CreateDelegationToken", 39: "RenewDelegationToken", 40: "ExpireDelegationToken",
    43: "ElectLeaders", 44: "IncrementalAlterConfigs", 45: "AlterPartitionReassignments",
    46: "ListPartitionReassignments", 49: "AlterClientQuotas", 51: "AlterUserScramCredentials", 55: "DescribeQuorum",
    57: "UpdateFeatures", 64: "UnregisterBroker", 80: "AddRaftVoter", 81: "RemoveRaftVoter", 94: "UnregisterController",
}  # fmt: skip
MISSING_APIS = {"CreateDelegationToken", "RenewDelegationToken", "ExpireDelegationToken"}


@extended_scenario
def kafka_broker_under_our_controller_has_only_the_known_gaps(cluster, admin):
    cluster.settings |= SETTINGS | {"offsets.topic.replication.factor": 1}
    cluster.add(101, CONTROLLER)
    kafka = add_kafka(cluster, 1, BROKER)
    cluster.start()
    topic = admin.create("on-kafka", [kafka.id])
    offered = {api["ApiKey"] for api in kafka.call("api_versions", 0)["ApiKeys"]}
    equal(MISSING_APIS, {name for key, name in FORWARDED_APIS.items() if key not in offered}, "missing APIs")
    print("not offered:", ", ".join(sorted(MISSING_APIS)))
    admin.configure("topics", topic.name, {"retention.ms": -1})
    until_equal("-1", lambda: config_on(kafka, "topics", topic.name, "retention.ms"), "the config")
    topic.write("value")
    settings = {"group.id": "readers", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(client_config(kafka.bootstrap, settings))) as consumer:
        consumer.subscribe([topic.name])
        equal(b"value", until(lambda: consumer.poll(1), "a record arrives").value(), "the record")


def move_groups_between_the_sides(cluster, admin, form):
    """Each side continues from the records that the other has stored."""
    cluster.settings |= share_group.SETTINGS | {"share.coordinator.state.topic.replication.factor": 2}
    kafka, ours = form(cluster)
    queue = share_group.Queue(admin.create("jobs", [kafka.id, ours.id]))
    group, offsets, state = Group(cluster, "readers"), Topic(cluster, OFFSETS_TOPIC), Topic(cluster, share_group.STATE_TOPIC)
    admin.create("input", partitions=12, replication_factor=2)
    for topic in (offsets, state):
        tombstones.lead(topic, admin, kafka)
    members = [ConsumerMember(group, group.name, "input", InstanceId="static", RackId="east").join().await_partitions(12)]
    for node in (ours, kafka, ours):
        members.append(ConsumerMember(group, group.name, SubscribedTopicRegex="in.*").join())
        # The first member has yet to revoke partitions when the coordinator moves.
        share = 12 // len(members)
        members[0].await_partitions(share)
        with queue.surviving():
            before = list(map(share_group.described, (members[0], queue.member)))
            for topic in (offsets, state, queue.topic):
                tombstones.lead(topic, admin, node)
            equal(before, list(map(share_group.described, (members[0], queue.member))), f"the groups on {node}")
        settle(members, [share] * len(members))
    # The leader and the share coordinator are now on different sides.
    for leader, coordinator in ((kafka, ours), (ours, kafka)):
        with queue.surviving():
            tombstones.lead(state, admin, coordinator)
            tombstones.lead(queue.topic, admin, leader)


@extended_scenario
def consumer_and_share_groups_move_between_the_sides_under_a_kafka_controller(cluster, admin):
    move_groups_between_the_sides(cluster, admin, under_kafka_controller)


@extended_scenario
def consumer_and_share_groups_move_between_the_sides_under_our_controller(cluster, admin):
    move_groups_between_the_sides(cluster, admin, under_our_controller)


class Transactions:
    """Producers that write to a leader on each side. Each also commits offsets for a group of its own."""

    def __init__(self, cluster, admin, nodes):
        self.cluster, self.admin, self.nodes = cluster, admin, nodes
        self.topic = admin.create("mixed", *([node.id for node in order] for order in itertools.permutations(nodes)))
        self.producers = both_clients(cluster.directory, cluster.bootstrap, "writer")
        self._number, self._open, self._committed, self._offset = 0, [], [], None
        # This creates the offsets topic.
        Group(cluster, "any").commit(self.topic, 0)

    def begin(self):
        self._number += 1
        self._open = [f"{self._number} by {producer.name}" for producer in self.producers]
        for producer, value in zip(self.producers, self._open):
            producer.begin()
            for partition in range(len(self.nodes)):
                producer.write(self.topic.name, value, partition)
            producer.send_offset(producer.name, self.topic.name, self._number)

    def end(self, commits):
        for producer in self.producers:
            producer.end(commits)
        if commits:
            self._committed, self._offset = self._committed + self._open, self._number
        self.topic.expect_committed(self._committed)
        for producer in self.producers:
            Group(self.cluster, producer.name).expect_stable(self.topic, self._offset)

    def run_on_both_sides(self):
        """Moves the transaction and group coordinators to each pair of sides, while transactions are open."""
        for sides in itertools.product(self.nodes, repeat=2):
            self.begin()
            for name, node in zip((transaction.STATE_TOPIC, OFFSETS_TOPIC), sides):
                tombstones.lead(Topic(self.cluster, name), self.admin, node)
            self.end(commits=True)
            for commits in (False, True):
                self.begin()
                self.end(commits)

    def raised_epochs(self):
        """Whether a commit raises the epoch of each producer, as it does only with transactions V2."""

        def epochs():
            return [transaction.describe(self.cluster, it.name)["ProducerEpoch"] for it in self.producers]

        self.begin()
        before = epochs()
        self.end(commits=True)
        return [now > then for then, now in zip(before, epochs())]

    def finish(self):
        """Each side serves the transactions that it got as a follower."""
        for node in self.nodes:
            tombstones.lead(self.topic, self.admin, node)
            self.topic.expect_committed(self._committed)
        for partition in range(len(self.nodes)):
            until(lambda: len({self.topic.stored_bytes(it, partition) for it in self.nodes}) == 1, "identical replicas")
        for producer in self.producers:
            producer.close()


def transact_on_both_sides(cluster, admin, nodes):
    transactions = Transactions(cluster, admin, nodes)
    transactions.run_on_both_sides()
    for node in nodes:
        tombstones.lead(Topic(cluster, transaction.STATE_TOPIC), admin, node)
        equal([True, False], transactions.raised_epochs(), f"whether Java and librdkafka use V2 with {node}")
    transactions.finish()


@extended_scenario
def transactions_span_both_sides_under_a_kafka_controller(cluster, admin):
    transact_on_both_sides(cluster, admin, under_kafka_controller(cluster))


@extended_scenario
def transactions_span_both_sides_under_our_controller(cluster, admin):
    transact_on_both_sides(cluster, admin, under_our_controller(cluster))


def transaction_version(node):
    features = node.call("api_versions", 3, ClientSoftwareName="test", ClientSoftwareVersion="1")
    return {it["Name"]: it["MaxVersionLevel"] for it in features.get("FinalizedFeatures", ())}.get(TRANSACTION_FEATURE, 0)


@extended_scenario
def transactions_continue_while_kafka_features_raises_their_version(cluster, admin):
    nodes = _, ours = under_kafka_controller(cluster, TRANSACTION_FEATURE)
    transactions = Transactions(cluster, admin, nodes)
    transactions.run_on_both_sides()
    equal([False, False], transactions.raised_epochs(), "whether Java and librdkafka use V2 at level 0")
    transactions.begin()
    kafka_tools.run("features", "--bootstrap-server", ours.bootstrap, "upgrade", "--feature", f"{TRANSACTION_FEATURE}=2")
    until_equal([2, 2], lambda: list(map(transaction_version, nodes)), "the level on each broker")
    transactions.end(commits=True)
    # A client learns the level only when it connects, so the first Java producer may keep the older protocol.
    transactions.producers.append(JavaProducer(cluster.directory, cluster.bootstrap, "later"))
    transactions.run_on_both_sides()
    assert transactions.raised_epochs()[-1], "a new Java producer does not use V2"
    transactions.finish()

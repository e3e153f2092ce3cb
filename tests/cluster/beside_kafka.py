"""Clusters that mix Millstream with Apache Kafka 4.4.0."""

import contextlib
import signal

import tombstones
import wire
from cluster import BROKER, CONTROLLER, WAIT_SECONDS, Node, until, until_equal
from confluent_kafka import Consumer, KafkaException, Producer
from processors import upload
from steps import kafka_tools
from steps.admin import config_on
from steps.group import OFFSETS_TOPIC
from steps.load import LibrdkafkaLoad, client_config
from steps.scenario import contains, equal, extended_scenario
from steps.topic import Topic, all_topics

UNSERVED_FEATURES = ("group.version", "share.version", "streams.version", "transaction.version")
TRANSACTION_KEY = 1
SETTINGS = {
    "offsets.topic.replication.factor": 2,
    "transaction.state.log.replication.factor": 1,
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


@extended_scenario
def our_broker_follows_and_leads_under_a_kafka_controller(cluster, admin):
    cluster.settings |= SETTINGS
    add_kafka(cluster, 101, CONTROLLER, "--standalone", *(f"--feature={name}=0" for name in UNSERVED_FEATURES))
    kafka, ours = add_kafka(cluster, 1, BROKER), cluster.add(2, BROKER)
    cluster.start()
    exchange_leadership(cluster, admin, kafka, ours)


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
    cluster.settings |= SETTINGS
    cluster.add(101, CONTROLLER)
    ours, kafka = cluster.add(1, BROKER), add_kafka(cluster, 2, BROKER)
    cluster.start()
    exchange_leadership(cluster, admin, kafka, ours)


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
MISSING_APIS = {
    "CreateAcls", "DeleteAcls", "CreateDelegationToken", "RenewDelegationToken", "ExpireDelegationToken",
    "AlterConfigs", "AlterClientQuotas", "AlterUserScramCredentials", "UpdateFeatures", "UnregisterController",
}  # fmt: skip


def transaction_error(producer, topic):
    """Writes one record in a transaction. Returns None if it commits."""
    try:
        producer.begin_transaction()
        producer.produce(topic.name, "transactional")
        producer.commit_transaction(WAIT_SECONDS)
    except KafkaException as error:
        return error.args[0]
    return None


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
    producer = Producer(client_config(kafka.bootstrap, {"transactional.id": "writer"}))
    producer.init_transactions(WAIT_SECONDS)
    equal(None, transaction_error(producer, topic), "a transaction on the Kafka broker")
    settings = {"group.id": "readers", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(client_config(kafka.bootstrap, settings))) as consumer:
        consumer.subscribe([topic.name])
        equal(b"transactional", until(lambda: consumer.poll(1), "a record arrives").value(), "the record")
    cluster.start(cluster.add(2, BROKER))
    error = transaction_error(producer, admin.create("on-millstream", [2]))
    assert error and not error.retriable(), f"expected Millstream to refuse the transaction, found {error}"
    print("a transaction that writes to a Millstream leader fails:", error.str())
    response = cluster[2].call("find_coordinator", 3, Key="writer", KeyType=TRANSACTION_KEY)
    assert response["ErrorCode"], response
    print("a Millstream broker does not name the transaction coordinator:", response["ErrorMessage"])

"""Every broker enforces the validators of its partitions, also after a restart."""

from tests.cluster.processors import upload
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, scenario
from tests.cluster.steps.topic import Topic, batch, new_producer_id
from tests.harness.cluster import until_equal

LEADER_NOT_AVAILABLE, INVALID_RECORD = 5, 87
GOOD, LATER, BAD = '{"id":1}', '{"id":2}', "{}"


@scenario
def restarted_broker_accepts_no_write_until_it_knows_the_validators(cluster, admin):
    first, second = cluster.form(controllers=1, brokers=2, settings={"offsets.topic.replication.factor": 1})[:2]
    orders, deployments = admin.create("orders", [2]), Topic(cluster, "__millstream_deployments")
    binding = {"validator": upload(cluster, "required-fields"), "config": {"fields": "id"}}
    admin.reassign(deployments, [1])
    admin.finish_reassignment(deployments, [1])

    def restart_without_deployments():
        first.stop()
        second.stop()
        second.start()
        orders.expect(leader=2)

    # A cluster that never had a validator does not need the topic.
    restart_without_deployments()
    orders.write(BAD)
    first.start()
    deployments.expect(leader=1)
    first.api("PUT", "topics/orders/plugins", binding)
    until_equal(binding, lambda: second.api("GET", "topics/orders/plugins"), "the binding on the other broker")
    until_equal(INVALID_RECORD, lambda: orders.produce(second, batch(BAD)), "the error on the other broker")

    restart_without_deployments()
    until_equal(LEADER_NOT_AVAILABLE, lambda: orders.produce(second, batch(BAD)), "the error before the bindings are read")
    producer_id = new_producer_id(second)
    refused, later = batch(GOOD, producer_id, 0), batch(LATER, producer_id, 1)
    equal(LEADER_NOT_AVAILABLE, orders.produce(second, refused), "the first batch of a producer")
    first.start()
    until_equal(INVALID_RECORD, lambda: orders.produce(second, batch(BAD)), "the error after the bindings are read")
    equal(LEADER_NOT_AVAILABLE, orders.produce(second, later), "the batch after the refused one")
    orders.append(refused)
    orders.append(later)
    equal([BAD, GOOD, LATER], orders.read(), "the records")


@scenario
def http_writes_do_not_each_wait_for_a_frozen_leader_of_the_modules(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1, settings=NO_TIMEOUTS | {"offsets.topic.replication.factor": 1})
    orders, modules = admin.create("orders", [1]), Topic(cluster, "__millstream_plugins")
    upload(cluster, "required-fields")
    admin.reassign(modules, [2])
    admin.finish_reassignment(modules, [2])
    first.api("GET", "modules")
    second.freeze()
    # A wait of two seconds for each write would exceed the scenario's time limit.
    for _ in range(150):
        first.api("POST", "topics/orders/records", {"records": [{"value": 1}]})
    second.thaw()
    equal(["1"] * 150, orders.read(), "the records")

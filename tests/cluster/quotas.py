"""Quotas, as Kafka clients, HTTP clients and processors meet them."""

import contextlib
import json
import re
import socket
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import KAFKA_PORT, Secured, send
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

RECORDS = "topics/orders/records"
BATCH = {"records": [{"value": {"user": "x" * 1000}}] * 12}


def with_quota(cluster, size, words):
    secured = Secured(cluster, size)
    secured.run("topic create orders --partitions 1")
    users = [secured.add_user(name, "--operation All --topic * --group *") for name in ("ada", "bob")]
    secured.run(f"quota set {words}")
    secured.settle()
    return secured, *users


def throttled(secured, key):
    """The counts of all nodes together."""
    pages = "".join(node.https(secured.admin).request("GET", "/metrics")[1] for node in secured.nodes)
    return sum(map(int, re.findall(rf'millstream_quota_throttled_total{{quota="{key}"}} (\d+)', pages)))


@scenario
def a_kafka_client_over_its_quota_waits_and_loses_nothing(cluster, _admin):
    secured, ada, bob = with_quota(cluster, 1, "--user ada producer_byte_rate=1000 consumer_byte_rate=1000")
    values, delays = ["a" * 11_500, "b" * 500, "c" * 500], {}
    for user in (bob, ada):
        producer = Producer(secured.client(user) | {"throttle_cb": lambda it: delays.setdefault(user.name, it)})
        equal([None] * 3, [send(producer, "orders", it) for it in values], "the producer's errors")
        producer.poll(0)
    equal(["ada"], list(delays), "the users that were told to wait")
    # The first record alone is over the quota, so a later fetch is answered without any partition.
    file = secured.login_file(ada)
    for _ in range(2):
        equal(values[:1], secured.run("topic consume orders --from earliest --count 1", file=file).split(), "the records")
    assert throttled(secured, "consumer_byte_rate") > 0
    listed = json.loads(secured.run("quota list -o json"))
    equal([("ada", 1000)] * 2, [(it["user"], it["value"]) for it in listed], "the quotas")
    secured.run("quota remove --user ada")
    equal([], json.loads(secured.run("quota list -o json")), "the quotas after their removal")


@scenario
def http_and_processors_count_for_their_user_at_the_node_that_they_enter(cluster, _admin):
    secured, ada, bob = with_quota(cluster, 3, "--user * producer_byte_rate=10 consumer_byte_rate=10")
    secured.run("quota set --user bob producer_byte_rate=1000000000 consumer_byte_rate=1000000000")
    secured.run("quota set --user admin producer_byte_rate=1000000000 consumer_byte_rate=1000000000")
    secured.settle()
    root = secured.nodes[0].https(secured.admin)
    for node in secured.nodes:
        for method, path, body in [("POST", RECORDS, BATCH), ("GET", f"{RECORDS}?from=earliest", None)]:
            for user in (bob, bob, ada):
                node.https(user).api(method, path, body)
            with node.https(ada).open(method, path, body) as response:
                equal(429, response.status, f"the status of the second {method} at {node}")
                assert int(response.getheader("retry-after")) > 0
                contains(response.read().decode(), "_byte_rate=10;")
    count = 3 * 3 * len(BATCH["records"])

    def length(topic):
        return len(root.api("GET", f"topics/{topic}/records?from=earliest&limit=1000")["records"])

    equal(count, length("orders"), "the number of records")
    secured.run("quota set --user bob --client-id processor:copy producer_byte_rate=10")
    secured.settle()
    rekey = {"input": "orders", "output": "copies", "rekey": {"field": "user"}, "from": "earliest"}
    secured.nodes[0].https(bob).api("PUT", "processors/copy", rekey)
    until(lambda: root.request("GET", "processors/copy/logs")[1], "the task waits", lambda it: "slows this task" in it)
    until(lambda: root.request("GET", "processors/copy/status")[1], "the status warns", lambda it: '"throttled"' in it)
    root.api("POST", RECORDS, BATCH)
    assert length("copies") <= count, "the task has read on"
    secured.run("quota remove --user bob --client-id processor:copy")
    until_equal(count + len(BATCH["records"]), lambda: length("copies"), "the number of copies")
    secured.run("quota set --user bob --client-id processor:all producer_byte_rate=10")
    secured.settle()
    secured.nodes[0].https(bob).api("PUT", "pipelines/all", {"from": "orders", "steps": [{"filter": "true"}], "to": "filtered"})
    until(lambda: root.request("GET", "pipelines/all/status")[1], "the pipeline warns", lambda it: '"throttled"' in it)


@scenario
def partitions_connections_and_request_time_have_quotas(cluster, _admin):
    secured, ada, bob = with_quota(cluster, 1, "--user ada controller_mutation_rate=0.01")
    [node] = secured.nodes
    client = AdminClient(secured.client(ada))
    client.create_topics([NewTopic("first", 3)])["first"].result()
    try:
        client.create_topics([NewTopic("second", 1)], request_timeout=2)["second"].result()
    except KafkaException:
        equal(404, node.https(bob).status("GET", "topics/second"), "the status of the refused topic")
    else:
        raise AssertionError("a topic was created over the quota")
    secured.run("quota set --user ada producer_byte_rate=1000")
    # The first line is over the quota, so the stream waits before it reads the second.
    lines = [json.dumps({"value": it}).encode() + b"\n" for it in ("a" * 10_500, "b")]
    status, text = node.https(ada).request("POST", RECORDS, iter(lines), {"content-type": "application/x-ndjson"})
    equal([200, 2], [status, len(node.https(bob).api("GET", f"{RECORDS}?from=earliest")["records"])], f"the stream, with {text}")
    secured.run("quota set --user bob request_percentage=0.0001")
    until_equal(429, lambda: node.https(bob).status("GET", "topics"), "the status of a request")
    secured.run("quota set --ip * connection_creation_rate=1")
    with contextlib.ExitStack() as stack:
        for _ in range(5):
            stack.enter_context(socket.create_connection((node.host, KAFKA_PORT)))
        until(lambda: throttled(secured, "connection_creation_rate"), "a connection is delayed")


def steady_rate(step, seconds=20):
    """The bytes a second that `step` reports, once the quota's first ten seconds are used up."""
    counts, start = [], time.monotonic()
    while (elapsed := time.monotonic() - start) < seconds + 10:
        counts.append((elapsed, step()))
    counts = [(at, count) for at, count in counts if at > 10 and count]
    return sum(count for _, count in counts[1:]) / (counts[-1][0] - counts[0][0])


@extended_scenario
def throughput_stays_within_a_tenth_of_the_quota(cluster, _admin):
    quota, value = 1_000_000, "x" * 50_000
    secured, ada, bob = with_quota(cluster, 1, f"--user ada producer_byte_rate={quota} consumer_byte_rate={quota}")
    limited, free, api = Producer(secured.client(ada)), Producer(secured.client(bob)), secured.nodes[0].https(ada)
    for _ in range(1000):
        send(free, "orders", value)
    rates = {"produce": steady_rate(lambda: send(limited, "orders", value) or len(value))}
    with contextlib.closing(Consumer(secured.client(ada) | {"group.id": "a", "max.partition.fetch.bytes": 1})) as reader:
        reader.assign([TopicPartition("orders", 0, 0)])
        rates["consume"] = steady_rate(lambda: len(reader.poll(WAIT_SECONDS).value()))
    body = {"records": [{"value": value}]}
    rates["HTTP"] = steady_rate(lambda: len(value) * (api.status("POST", RECORDS, body) == 200))
    print({name: round(rate / quota, 3) for name, rate in rates.items()})
    equal([], [name for name, rate in rates.items() if abs(rate / quota - 1) > 0.1], f"the outliers of {rates}")

"""An atomic write with an Idempotency-Key takes effect once, whichever node is killed and wherever it is repeated."""

import concurrent.futures
import http.client
import json

from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic
from tests.cluster.steps.transaction import STATE_TOPIC, V2, RawProducer
from tests.harness.cluster import BROKER, until

SETTINGS = {"transaction.state.log.num.partitions": 3, "offsets.topic.num.partitions": 1}
KEYS_TOPIC = "__millstream_requests"
# Covers a failover, and then the timeout of the killed node's transactions.
RETRY_SECONDS_MAX = 180
WRITERS, WRITES_EACH = 6, 10
BLOCKED_WRITES, WRITES_TO_ONE_TOPIC_MAX = 80, 32


def post(node, topics, key, **commit):
    """Writes the key as a value to each topic. Returns the body of the response, which is empty if there is none."""
    body = {"writes": [{"topic": topic.name, "records": [{"value": key}]} for topic in topics]}
    body |= {"commit": commit} if commit else {}
    try:
        return json.loads(node.request("POST", "transactions?value_format=text", body, {"idempotency-key": key})[1])
    except (OSError, http.client.HTTPException):
        return {}


def written(node, topics, key, **commit):
    """Repeats the request until it has a final answer, which must be a success."""
    answer = until(
        lambda: post(node, topics, key, **commit),
        f"{node} answers {key}",
        lambda it: it and not it.get("retryable"),
        RETRY_SECONDS_MAX,
    )
    assert "writes" in answer, answer
    return answer


def wait_replicated(cluster, *names):
    for name in names:
        Topic(cluster, name).wait_in_sync()


@scenario
def a_write_that_its_node_left_open_is_repeated_on_another(cluster, admin):
    first, second, _, absent = cluster.form(combined=3, brokers=1, settings=SETTINGS)
    topics = [admin.create("orders", [2, 3, 1]), admin.create("audit", [absent.id])]
    written(first, topics, "before")
    topics[0].expect_committed(["before"])
    wait_replicated(cluster, STATE_TOPIC, KEYS_TOPIC)
    absent.stop()
    topics[1].expect(leader=NO_LEADER)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(post, first, topics, "interrupted")
        until(topics[0].has_open_transaction, "the write has reached one of its topics")
        first.kill()
    cluster.start(absent)
    answer = written(second, topics, "interrupted")
    cluster.start(first)
    equal(answer, written(first, topics, "interrupted"), "the response of the restarted node")
    for topic in topics:
        topic.expect_committed(["before", "interrupted"])


@scenario
def a_transaction_that_waits_for_an_offline_partition_blocks_no_other_write(cluster, admin):
    first, _, _, absent = cluster.form(combined=3, brokers=1, settings=SETTINGS)
    healthy, offline = admin.create("orders", [2, 3, 1]), admin.create("audit", [absent.id])
    written(first, [healthy], "before")
    wait_replicated(cluster, STATE_TOPIC, KEYS_TOPIC)
    # The node would use this id for its next write.
    producer = RawProducer(cluster, f"millstream-http-{first.id}-0", V2)
    producer.write(offline, "stuck")
    absent.stop()
    offline.expect(leader=NO_LEADER)
    producer.end(True)
    answer = post(first, [healthy], "after")
    assert "writes" in answer, answer
    healthy.expect_committed(["before", "after"])


@scenario
def many_writes_to_a_degraded_topic_block_no_other_write(cluster, admin):
    settings = {f"transaction.state.log.{key}": 1 for key in ("num.partitions", "replication.factor", "min.isr")}
    [first] = cluster.form(combined=1, settings=settings)
    healthy = admin.create("orders", [1])

    def write(topic):
        return first.request("POST", "transactions", {"writes": [{"topic": topic.name, "records": [{"value": 1}]}]})[0]

    until(lambda: write(healthy) == 200, "atomic writes work")
    absent = cluster.add(2, BROKER)
    cluster.start(absent)
    degraded = admin.create("audit", [first.id, absent.id], configs={"min.insync.replicas": 2})
    absent.stop()
    degraded.expect(isr={first.id})

    def producer_count():
        return len(first.api("GET", "transactions")["transactions"])

    with concurrent.futures.ThreadPoolExecutor(BLOCKED_WRITES) as pool:
        writes = [pool.submit(write, degraded) for _ in range(BLOCKED_WRITES)]
        until(lambda: producer_count() >= WRITES_TO_ONE_TOPIC_MAX or all(write.done() for write in writes), "the writes wait")
        equal(200, write(healthy), "the status of a write to the healthy topic")
        first.kill()


@scenario
def a_write_that_waits_for_a_follower_holds_up_no_other_topic_of_its_leader(cluster, admin):
    # The frozen follower stays in sync for the whole test.
    settings = {"replica.lag.time.max.ms": 600_000, "broker.session.timeout.ms": 600_000}
    gateway, leader, follower = cluster.form(combined=1, brokers=2, settings=settings)
    stalled, healthy = admin.create("audit", [leader.id, follower.id]), admin.create("orders", [leader.id])

    def write(topic):
        return gateway.request("POST", f"topics/{topic.name}/records", {"records": [{"value": 1}]})[0]

    def stored_bytes():
        return sum(segment.stat().st_size for segment in leader.directory.glob("**/audit-0/*.log"))

    equal([200, 200], [write(stalled), write(healthy)], "the statuses of the first writes")
    before = stored_bytes()
    follower.freeze()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(write, stalled)
        until(lambda: stored_bytes() > before, "the leader has appended the write")
        equal(200, write(healthy), "the status of a write to the healthy topic")
        assert not waiting.done(), "the healthy topic has waited for the stalled one"

        follower.thaw()
        equal(200, waiting.result(), "the status of the stalled write")


@scenario
def writes_during_a_kill_take_effect_once_and_in_the_order_of_their_responses(cluster, admin):
    first, *others = cluster.form(combined=3, settings=SETTINGS)
    topics, offsets = [admin.create("orders", [2, 3, 1]), admin.create("audit", [1, 3, 2])], {}

    def write(key):
        answer = post(first, topics, key)
        answers = [written(node, topics, key) for node in others] + [answer] * ("writes" in answer)
        equal([answers[0]] * len(answers), answers, f"the responses to {key}")
        offsets[key] = [it["offsets"][0]["offset"] for it in answers[0]["writes"]]

    write("before")
    wait_replicated(cluster, STATE_TOPIC, KEYS_TOPIC)
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        results = pool.map(write, [f"key-{number}" for number in range(WRITERS * WRITES_EACH)])
        until(lambda: len(offsets) > WRITERS, "some writes have succeeded")
        first.kill()
        list(results)
    for index, topic in enumerate(topics):
        expected = sorted((found[index], key) for key, found in offsets.items())
        topic.expect_committed([key for _, key in expected], RETRY_SECONDS_MAX)


@scenario
def a_write_for_a_consumer_reaches_its_node_and_outlives_it(cluster, admin):
    owner, second, third = cluster.form(combined=3, settings=SETTINGS)
    source, target = admin.create("orders", [2, 3, 1]), admin.create("results", [3, 2, 1])
    source.write("a", "b")

    def poll(node):
        body = {"topics": ["orders"], "limit": 1, "value_format": "text"}
        path = "groups/billing/consumers/worker/poll"
        page = until(lambda: json.loads(node.request("POST", path, body)[1]), "a record", lambda it: it.get("records"), RETRY_SECONDS_MAX)
        commit = {"group": "billing", "consumer": "worker", "starts": page["starts"], "offsets": page["offsets"]}
        return page["records"][0]["value"], commit

    value, commit = poll(owner)
    answer = written(second, [target], value, **commit)
    equal("already_committed", post(third, [target], "another key", **commit).get("code"), "the error for a second result")
    wait_replicated(cluster, STATE_TOPIC, KEYS_TOPIC, "__consumer_offsets")
    owner.kill()
    equal(answer, written(third, [target], value, **commit), "the response without the consumer")
    value, commit = poll(third)
    written(second, [target], value, **commit)
    target.expect_committed(["a", "b"])

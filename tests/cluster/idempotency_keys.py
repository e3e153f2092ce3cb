"""An Idempotency-Key holds on every node and through the loss of one."""

import concurrent.futures
import json

from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import Topic
from tests.harness.cluster import until

KEYS_TOPIC = "__millstream_requests"


def post(node, topic, key):
    headers = {"content-type": "application/octet-stream", "idempotency-key": key}
    status, text = node.request("POST", f"topics/{topic.name}/records", key, headers)
    return status, json.loads(text)


def written_offset(node, topic, key):
    _, answer = until(lambda: post(node, topic, key), f"{node} accepts {key}", lambda it: not it[1].get("retryable"))
    assert "offsets" in answer, answer
    return answer["offsets"][0]["offset"]


@scenario
def one_key_on_three_nodes_at_once_writes_once(cluster, admin):
    nodes, keys = cluster.form(combined=3), [f"key-{number}" for number in range(10)]
    topic = admin.create("payments", [1, 2, 3])
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        for offset, key in enumerate(keys):
            equal([offset] * 6, list(pool.map(written_offset, nodes * 2, [topic] * 6, [key] * 6)), "the offsets")
    Topic(cluster, KEYS_TOPIC).wait_in_sync()
    equal(409, nodes[0].request("DELETE", f"topics/{KEYS_TOPIC}")[0], "the status of deleting the keys")
    killed = Topic(cluster, KEYS_TOPIC).leader()
    killed.kill()
    equal(3, written_offset(cluster.brokers[0], topic, keys[3]), "the offset after a failover")
    cluster.start()
    equal(4, written_offset(killed, topic, keys[4]), "the offset after a restart")
    equal(keys, topic.read(), "records")

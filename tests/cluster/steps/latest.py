"""Looks up keys through several nodes or workers."""

import itertools
import json

from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.scenario import equal
from tests.harness.cluster import until

START_MS = 1_700_000_000_000


def latest(node, topic, key):
    """The value, or None if the key is not found. Only an outage is retried, so a stale answer counts."""
    path = f"topics/{topic}/latest?key={key}"
    status, text = until(lambda: node.request("GET", path), f"{node} answers", lambda answer: answer[0] < 500)
    if status == 200:
        return json.loads(text)["value"]
    equal("record_not_found", json.loads(text)["code"], "the error")
    return None


def check_each_sees_every_write(nodes, writer):
    nodes[0].api("POST", "topics", {"name": "stock", "partitions": 3, "configs": {"retention.ms": "-1"}})
    for node in nodes:
        until(lambda: node.request("GET", "topics/stock/records")[0] == 200, f"{node} knows the topic")

    for number, node in zip(range(12), itertools.cycle(nodes)):
        value = number if number % 5 else None
        # The commit returns before its markers are written.
        writer.write([Record("stock", number % 3, "kettle", value, START_MS + number, is_stamped=True)])
        equal(value, latest(node, "stock", "kettle"), f"the value on {node}")

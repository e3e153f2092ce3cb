"""Reads and streaming writes of a topic that has an offline partition."""

import json
import subprocess
import urllib.parse

from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import NO_LEADER
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until
from tests.harness.http_api import Endpoint


def values(page):
    return [record["value"] for record in page["records"]]


@scenario
def other_partitions_are_read_and_the_offline_one_is_named(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    topic = admin.create("orders", [1], [2])
    topic.write('"here"', partition=0)
    topic.write('"away"', partition=1)
    second.stop()
    until(lambda: topic.seen_by(first)[1].leader == NO_LEADER, "partition 1 is offline")

    paths = {}
    for route in ("records?", "search?text=a&", "search?"):
        page = first.api("GET", f"topics/orders/{route}".rstrip("?&"))
        equal(([] if "text" in route else ["here"], [1]), (values(page), page["offline_partitions"]), route)
        paths[route] = f"topics/orders/{route}cursor={urllib.parse.quote(page['next'])}"
    for path in (paths["records?"], paths["search?"], "topics/orders/export"):
        status, text = first.request("GET", path)
        equal((503, "leader_not_available"), (status, json.loads(text)["code"]), path)
        contains(text, "orders-1 is offline")

    topics = [harness.binary(), "--bootstrap", first.bootstrap, "--timeout", "600", "topic"]
    found = subprocess.run([*topics, "search", "orders", "e", "--http", first.http], capture_output=True, text=True)
    equal((1, '"here"\n'), (found.returncode, found.stdout.split("\t")[-1]), "the search")
    contains(found.stderr, "incomplete, because orders-1 is offline")

    command = [*topics, "consume", "orders", "-e"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as consumer:
        try:
            contains(consumer.stdout.readline(), "orders-1 is offline")
            equal('"here"\n', consumer.stdout.readline(), "the first record")
            second.start()
            equal(('"away"\n', 0), (consumer.communicate(timeout=WAIT_SECONDS)[0], consumer.returncode), "the rest")
        finally:
            consumer.kill()
    topic.wait(lambda it: it.leader != NO_LEADER, "has its leaders")
    for path in paths.values():
        equal(["away"], values(first.api("GET", path)), path)


@scenario
def a_stream_that_an_outage_interrupts_gets_503_with_its_reports(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    topic = admin.create("orders", [1], [2])
    second.stop()
    until(lambda: topic.seen_by(first)[1].leader == NO_LEADER, "partition 1 is offline")

    body = '{"partition":0,"value":1}\n{"partition":1,"value":2}\n'
    patient = Endpoint.at(first.http, response_seconds_max=3 * WAIT_SECONDS)
    with patient.open("POST", "topics/orders/records", body, {"content-type": "application/x-ndjson"}) as response:
        stored, failed, summary = map(json.loads, response.read().splitlines())

    equal((503, "1"), (response.status, response.headers["retry-after"]), "the status")
    equal((0, True, False), (stored["offset"], failed["error"]["retryable"], summary["done"]), "the reports")

"""Sends the bad-input corpus to every route. A new route is included as soon as it is documented."""

import contextlib
import http.client
import json

from tests.clients.http import corpus, routes, samples
from tests.clients.http.api import call, case, write
from tests.clients.http.plugin_files import upload
from tests.clients.http.registry import ask, register
from tests.clients.http.samples import ACTIVE_GROUP, GROUP, PROCESSOR, SUBJECT, TOPIC
from tests.clients.http.sink_cases import node_with_connection
from tests.harness.cluster import PANIC
from tests.harness.receiver import Receiver

FINDINGS_PER_ROUTE_MAX = 4
CONSUMER, PIPELINE, QUEUE = "sample-consumer", "sample-pipeline", "sample-queue"
SINK = "sample-sink"
SOURCE = "sample-source"


def get(path):
    return call("GET", f"/api/v1/{path}", ok=200).json


def create_resources():
    """Creates what the sample requests name, so that they get past "not found". Returns the names by collection."""
    call("POST", "/api/v1/topics", {"name": TOPIC, "partitions": 1}, ok=201)
    write(TOPIC, [{"key": "a", "value": {"delay": 1}}] * 3)
    call("POST", f"/api/v1/groups/{GROUP}/reset", {"to": "offset", "offset": 1, "topic": TOPIC}, ok=200)
    module = upload("delay-statistics")
    spec = {"module": module, "input": TOPIC, "from": "latest", "output": "sample-output", "emit": "final"}
    spec["window"] = {"type": "tumbling", "size_ms": 1, "grace_ms": 0}
    call("PUT", f"/api/v1/processors/{PROCESSOR}", spec, ok=201)
    call("PUT", f"/api/v1/pipelines/{PIPELINE}", samples.PIPELINE, ok=201)
    call("PUT", f"/api/v1/sinks/{SINK}", samples.SINK, ok=201)
    call("PUT", f"/api/v1/sources/{SOURCE}", samples.SOURCE, ok=201)
    call("POST", f"/api/v1/groups/{ACTIVE_GROUP}/consumers/{CONSUMER}/poll", {"topics": [TOPIC], "limit": 1}, ok=200)
    call("POST", f"/consumers/{ACTIVE_GROUP}", {"name": CONSUMER, "consumer.request.timeout.ms": 1}, ok=200)
    call("POST", f"/consumers/{ACTIVE_GROUP}/instances/{CONSUMER}/assignments", {"partitions": [samples.PARTITION]}, ok=204)
    call("POST", f"/api/v1/queues/{QUEUE}/receive", {"topic": TOPIC}, ok=200)
    schema = register(SUBJECT, samples.FIELDS["schema"])
    ask("PUT", f"/config/{SUBJECT}", {"compatibility": "FULL"})
    ask("PUT", f"/mode/{SUBJECT}", {"mode": "READWRITE"})
    cluster = get("cluster")
    return {
        "topics": TOPIC, "lags": TOPIC, "assignments": TOPIC, "groups": GROUP, "consumer-groups": GROUP, "queues": QUEUE,
        "consumers": CONSUMER, "instances": CONSUMER, "processors": PROCESSOR, "modules": module, "docs": "page.js",
        "configs": "retention.ms", "broker-configs": "log.retention.ms", "clusters": cluster["id"], "pipelines": PIPELINE,
        "brokers": cluster["controller"], "replicas": cluster["controller"], "voters": cluster["controller"],
        "subjects": SUBJECT, "config": SUBJECT, "mode": SUBJECT, "versions": 1, "ids": schema["id"], "guids": schema["guid"],
        "sinks": SINK, "connections": "crm", "sources": SOURCE, "hooks": SOURCE,
    }  # fmt: skip


def stored_state():
    return {
        "topics": [it for it in get("topics")["topics"] if not it["internal"]],
        "partitions and configs": get(f"topics/{TOPIC}"),
        "offsets": [[it["committed"] for it in get(f"groups/{group}")["offsets"]] for group in (GROUP, ACTIVE_GROUP)],
        "modules": get("modules"),
        "schemas": get("topics/_schemas/records?value_format=text&limit=1000")["records"],
        "processors": [(it["name"], it["version"], it["state"] == "paused") for it in get("processors")["processors"]],
        "sinks": [(sink["name"], sink["version"], sink["state"] == "paused") for sink in get("sinks")["sinks"]],
        "sources": [(source["name"], source["version"]) for source in get("sources")["sources"]],
    }


def check(request, must_fail):
    answer = call(*request.arguments())
    assert "x-injected" not in answer.headers, "a parameter became a header"
    status = answer.status
    if status == 200 and request.route.path.startswith("/v3/") and request.route.path.endswith("/records") and answer.body:
        # This route streams, so it reports errors in the body.
        status = int(str(json.JSONDecoder().raw_decode(answer.text)[0]["error_code"])[:3])
    assert (400 if must_fail else 200) <= status < 500, f"status {status}: {answer.text}"
    if answer.status >= 400 and request.route.operation and not request.route.is_registry:
        answer.problem(status, answer.json["code"])
    elif answer.status >= 400:
        assert answer.json.keys() == {"error_code", "message"} and answer.json["message"], answer.text
        assert str(answer.json["error_code"]).startswith(str(status)), f"status {status}: {answer.text}"


def findings_of(requests, must_fail):
    findings = []
    for request in requests:
        try:
            check(request, must_fail)
        except (AssertionError, KeyError, ValueError, OSError, http.client.HTTPException) as error:
            method, target, body, headers = request.arguments()
            findings.append(f"{method} {target:.160} {headers!r:.100} {body!r:.200}\n    {error!r:.300}")
        if len(findings) == FINDINGS_PER_ROUTE_MAX:
            break
    return findings


@contextlib.contextmanager
def node_with_resources():
    """Yields the names and a list for findings. Afterwards the node must still work, and stop cleanly."""
    with Receiver() as receiver, node_with_connection(receiver.url) as node:
        findings = []
        try:
            yield create_resources(), findings
        finally:
            findings += [match[0] for match in PANIC.finditer(node.log_file.read_text())]
            assert not findings, "\n".join(findings)
        call("GET", "/health/ready", ok=200)
        node.stop()


@case
def every_route_rejects_invalid_requests_and_changes_nothing():
    with node_with_resources() as (names, findings):
        before = stored_state()
        for route in routes.all_routes():
            findings += findings_of(corpus.invalid(samples.request(route, names), names), must_fail=True)
            if route.method != "GET":
                after = stored_state()
                findings += [f"{route} changed the {part}" for part in before if before[part] != after[part]]
                before = after
        assert stored_state() == before


def destructiveness(route):
    """Reads come first and deletions last, innermost first, so that each route still finds its resources."""
    return route.method != "GET", route.method == "DELETE", route.path.endswith("/drain"), -route.path.count("/")


@case
def no_route_fails_or_hangs_on_extreme_values():
    with node_with_resources() as (names, findings):
        for route in sorted(routes.all_routes(), key=destructiveness):
            sample = samples.request(route, names)
            findings += findings_of(corpus.odd(sample, names), must_fail=False)
            if call(*sample.arguments()).status in (405, 415):
                findings.append(f"{route} does not take the documented method or content type")

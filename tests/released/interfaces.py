"""Reads the names that programs depend on from a node: configuration keys, metrics and problem codes."""

import json
import re

from confluent_kafka.admin import ConfigSource

from tests.harness import server as harness
from tests.released import plugins

# Setting one of these may prevent a start, because the node does not implement it.
SECURITY_KEY = re.compile(r"ssl|sasl|security|authorizer|principal|delegation|reauth|policy\.class")


def keys(node):
    resources = {"broker": node.broker_id(), "topic": "flights", "group": "billing"}
    return {kind: sorted(node.configs(kind, name)) for kind, name in resources.items()}


def check_key_variables(node, broker_keys):
    """Restarts the node with a variable for every key that has a default, and with MILLSTREAM_LOG."""
    defaults = {
        key: entry.value
        for key, entry in node.configs("broker", node.broker_id()).items()
        if key in broker_keys and entry.is_default and entry.value and not SECURITY_KEY.search(key)
    }
    assert defaults, "DescribeConfigs returned no defaults"
    environment = {
        "MILLSTREAM_" + re.sub(r"\W", "_", key.removeprefix("millstream.")).upper(): value
        for key, value in defaults.items()
    }
    node.stop()
    node.log_file.unlink()
    node.start({**environment, "MILLSTREAM_LOG": "error"})
    configs = node.configs("broker", node.broker_id())
    for key in defaults:
        if configs[key].source != ConfigSource.STATIC_BROKER_CONFIG.value:
            yield f"the variable for {key} has no effect"
    if " INFO " in node.log_file.read_text():
        yield "MILLSTREAM_LOG has no effect"


def check_startup_line(node):
    line = f"Kafka clients: {node.bootstrap}"
    harness.wait_for(lambda: line in node.log_file.read_text().splitlines(), f"the node prints {line!r}")
    return []


def metrics(node):
    """The type of each metric and the label names of each series."""
    # The row `series` makes the evil plugin report metrics of its own.
    module = node.get("processors/counts")["module"]
    node.create_topic("measured")
    node.write("measured", [{"key": "a", "value": "series"}], "text")
    body = {"module": module, "input": "measured", "from": "earliest", "output": "measured-results"}
    node.api("PUT", "processors/measuring", {**body, "window": plugins.TUMBLING, "emit": "final"})
    harness.wait_for(lambda: "millstream_plugin_count_total" in node.request("GET", "/metrics")[1], "plugin metrics")
    text = node.request("GET", "/metrics")[1]
    found = set(re.findall(r"^# (TYPE .*)", text, re.MULTILINE))
    for name, labels in re.findall(r"^(\w+)(.*)", text, re.MULTILINE):
        names = sorted(re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels))
        found.add(f"{name}{{{','.join(names)}}}")
    return sorted(found)


def problems(node):
    """The status and the problem code of requests that must fail."""
    module = node.get("processors/counts")["module"]
    body = {"module": module, "input": "flights", "output": "out", "window": plugins.TUMBLING, "emit": "final"}
    body["from"] = "earliest"
    requests = {
        "unknown route": ("GET", "nothing"),
        "wrong method": ("PUT", "cluster", {}),
        "broken JSON": ("POST", "topics", "{"),
        "missing field": ("POST", "topics", {}),
        "wrong content type": ("POST", "topics", "{}", {"content-type": "text/plain"}),
        "other host": ("GET", "topics", None, {"host": "other.invalid"}),
        "other origin": ("POST", "topics", {}, {"origin": "http://other.invalid"}),
        "unknown topic": ("GET", "topics/nothing"),
        "existing topic": ("POST", "topics", {"name": "flights", "partitions": 1}),
        "internal topic": ("DELETE", "topics/__millstream_plugins"),
        "unknown partition": ("GET", "topics/flights/records?partition=9"),
        "offset past the end": ("GET", "topics/flights/records?partition=0&from=offset:999"),
        "bad base64": ("POST", "topics/flights/records?value_format=base64", {"records": [{"value": "!"}]}),
        "no binding": ("DELETE", "topics/flights/plugins"),
        "aggregator as serde": ("PUT", "topics/flights/plugins", {"value_serde": module}),
        "not WebAssembly": ("POST", "modules", b"text"),
        "core module": ("POST", "modules", b"\0asm\1\0\0\0"),
        "empty component": ("POST", "modules", b"\0asm\x0d\0\1\0"),
        "bad digest": ("GET", "modules/xyz"),
        "unknown module": ("GET", f"modules/{'0' * 64}"),
        "module in use": ("DELETE", f"modules/{module}"),
        "unknown processor": ("GET", "processors/nothing"),
        "bad processor name": ("PUT", "processors/a%20b", body),
        "unknown input": ("PUT", "processors/new", {**body, "input": "nothing"}),
        "empty window": ("PUT", "processors/new", {**body, "window": {**plugins.TUMBLING, "size_ms": 0}}),
        "changed window": ("PUT", "processors/counts", {**body, "window": plugins.HOPPING}),
        "unknown record": ("GET", "topics/flights/partitions/0/records/999"),
        "bad filter": ("GET", "topics/flights/search?filter=%28"),
        "unknown group": ("GET", "groups/nothing"),
        "unknown consumer": ("GET", "groups/nothing/consumers/nobody"),
        "unknown broker": ("DELETE", "cluster/brokers/99"),
        "unknown store": ("GET", "processors/counts/state?store=nothing"),
        "no shadow": ("GET", "processors/counts/shadow"),
        "no previous version": ("POST", "processors/counts/rollback", {}),
    }
    responses = {name: node.request(*request) for name, request in requests.items()}
    return {name: f"{status} {json.loads(text or '{}').get('code')}" for name, (status, text) in responses.items()}


def source_text(checkout, folder):
    """The Rust code below a folder of server/, without tests."""
    root = checkout / "server" / folder
    files = [path for path in root.rglob("*.rs") if "tests" not in str(path.relative_to(root))]
    return "".join(path.read_text().partition("#[cfg(test)]\nmod tests {")[0] for path in files)


def literals(checkout):
    """Names in the source code. Some problem codes and metrics appear only after failures that this test cannot cause.

    All crates count, so that code can move between them.
    """
    return set(re.findall(r'"([a-z_]+)"', source_text(checkout, ".")))


def documented_problem_codes(checkout):
    """The OpenAPI document does not list the codes. One page of the manual has a table, and the others name more."""
    # The layout of docs/ differs between releases. The decisions are no part of the manual.
    pages = [page for page in sorted((checkout / "docs").rglob("*.md")) if page.parent.name != "decisions"]
    manual = "".join(page.read_text() for page in pages)
    table = manual.partition("| Area | Codes |")[2].partition("\n\n")[0]
    runs = re.findall(r"`[a-z_]+`", table)
    assert runs, "the manual has no table of problem codes"
    # The names of Kafka's errors are derived, so the source code does not spell them out.
    named = set(re.findall(r"\b[45]\d\d `([a-z_]+)`", manual)) & literals(checkout)
    return sorted(named | {run.strip("`") for run in runs})

#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""The metrics count what clients send, and the example alerts and dashboard work with a real Prometheus.

Requires prometheus and promtool. The test sends its own Kafka requests, so it knows every byte.
"""

import json
import pathlib
import re
import resource
import socket
import struct
import subprocess
import sys
import tarfile
import tempfile
import traceback
import urllib.parse

from tests.harness import server as harness
from tests.harness import wire
from tests.harness.cluster import Cluster, until, until_equal
from tests.harness.http_api import Endpoint
from tests.harness.messages import Codec

EXAMPLES = harness.ROOT / "packaging" / "monitoring"
MODULES = harness.TESTS / "released" / "7a3e414" / "plugins.tar.xz"
# Above the threshold of the lag alert.
LAG = 10_001
ESCAPES = {"\\\\": "\\", '\\"': '"', "\\n": "\n"}


class Client:
    """One Kafka connection that counts its bytes."""

    def __init__(self, node, client_id):
        self.socket = socket.create_connection(("127.0.0.1", node.port), timeout=60)
        self.stream = self.socket.makefile("rb")
        self.client_id, self.correlation_id, self.sent, self.received = client_id.encode(), 7000, 0, 0

    def send(self, api, version, **fields):
        codec = Codec(api, version)
        request = codec.encode_request(fields)
        self.correlation_id += 1
        # The codec's header has 14 bytes, with its own correlation id and client id.
        frame = request[:4] + struct.pack(">ih", self.correlation_id, len(self.client_id)) + self.client_id + request[14:]
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        self.sent += 4 + len(frame)
        return codec

    def call(self, api, version, **fields):
        codec = self.send(api, version, **fields)
        frame = self.stream.read(int.from_bytes(self.stream.read(4)))
        self.received += 4 + len(frame)
        return codec.decode_response(frame)

    def produce(self, topic, partition, batch):
        response = self.call("produce", 9, **produce_request(topic, partition, batch, -1))
        return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]

    def close(self):
        self.stream.close()
        self.socket.close()


def produce_request(topic, partition, batch, acks):
    data = [{"Name": topic, "PartitionData": [{"Index": partition, "Records": batch}]}]
    return {"Acks": acks, "TimeoutMs": 30_000, "TopicData": data}


def page(node):
    status, text = node.request("GET", "/metrics")
    assert status == 200, text
    return text


def series(node, name, **wanted):
    """The labels and values of the series that have the wanted labels."""
    found = []
    for text, number in re.findall(rf"(?m)^{name}(\{{.*\}})? (\S+)$", page(node)):
        pairs = re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', text)
        labels = {label: re.sub(r"\\.", lambda it: ESCAPES[it[0]], value) for label, value in pairs}
        if labels | wanted == labels:
            found.append((labels, float(number)))
    return found


def total(node, name, **wanted):
    return sum(number for _, number in series(node, f"millstream_{name}", **wanted))


def expect(node, expected, **labels):
    found = {name: total(node, name, **labels) for name in expected}
    assert found == expected, f"{labels}: expected {expected}, found {found}"


def create(node, topic, partitions=1, **configs):
    node.api("POST", "topics", {"name": topic, "partitions": partitions, "configs": {"retention.ms": "-1", **configs}})


def sample(node):
    """Makes the node sample the cluster now, and not after its usual pause."""
    node.api("GET", "stats/groups")


def deploy(node, name, module, records, **fields):
    with tarfile.open(MODULES) as files:
        digest = node.api("POST", "modules", files.extractfile(module).read())["sha256"]  # type: ignore[union-attr]
    create(node, f"{name}-input")
    node.api("POST", f"topics/{name}-input/records?value_format=text", {"records": records})
    window = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
    body = {"module": digest, "input": f"{name}-input", "output": f"{name}-output", "from": "earliest", "emit": "final"}
    node.api("PUT", f"processors/{name}", {**body, "window": window, **fields})


class Prometheus:
    """Scrapes a node, with the example alerts. They fire at once, and not after their usual minutes."""

    def __init__(self, directory, node):
        (directory / "alerts.yml").write_text(re.sub(r"for: \w+", "for: 0s", (EXAMPLES / "alerts.yml").read_text()))
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": "millstream", "static_configs": [{"targets": [f"127.0.0.1:{node.http_port}"]}]}],
        }
        (directory / "prometheus.yml").write_text(json.dumps(config))
        self.address = f"127.0.0.1:{harness.claim_port()}"
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error"]
        command.append(f"--web.listen-address={self.address}")
        self.process = subprocess.Popen(command, cwd=directory, preexec_fn=harness._die_with_parent)

    def get(self, path):
        assert self.process.poll() is None, "Prometheus has exited"
        return Endpoint.at(f"http://{self.address}").get(path)["data"]

    def query(self, expression):
        return self.get("query?" + urllib.parse.urlencode({"query": expression}))["result"]

    def firing(self):
        alerts = [it["labels"] for it in self.get("alerts")["alerts"] if it["state"] == "firing"]
        return {(it["alertname"], it.get("group") or it.get("processor")) for it in alerts}


def kafka_counters_equal_what_a_client_sent(node, _prometheus):
    create(node, "orders", 2)
    client = Client(node, "billing")
    producer = (client.call("init_producer_id", 4, TransactionalId=None, ProducerId=-1, ProducerEpoch=-1)["ProducerId"], 0, 0)
    sent, received = client.sent, client.received
    batches = [wire.batch_of([(None, b"x" * 50)] * count) for count in (3, 5)] + [wire.batch_of([(b"k", b"v")] * 7, producer)]
    # The last batch is a retry.
    for partition, batch in zip((0, 0, 1, 1), (*batches, batches[2]), strict=True):
        assert client.produce("orders", partition, batch) == 0
    counts = {"kafka_requests_total": 4, "kafka_request_duration_seconds_count": 4, "kafka_errors_total": 0}
    sizes = {"kafka_request_bytes_total": client.sent - sent, "kafka_response_bytes_total": client.received - received}
    expect(node, counts | sizes, api="Produce")
    assert total(node, "kafka_request_duration_seconds_sum", api="Produce") > 0
    # This fetch reads twice, because it waits for more bytes than there are.
    partitions = [{"Partition": index, "FetchOffset": offset, "PartitionMaxBytes": 9999} for index, offset in ((0, 3), (1, 0))]
    topics = [{"Topic": "orders", "Partitions": partitions}]
    client.call("fetch", 12, ReplicaId=-1, MaxWaitMs=50, MinBytes=9999, MaxBytes=9999, Topics=topics)
    size = sum(map(len, batches))
    expect(node, {"topic_written_records_total": 15, "topic_written_bytes_total": size, "topic_size_bytes": size}, topic="orders")
    expect(node, {"topic_read_records_total": 12, "topic_read_bytes_total": size - len(batches[0])}, topic="orders")
    sizes = {"kafka_client_request_bytes_total": client.sent, "kafka_client_response_bytes_total": client.received}
    expect(node, {"kafka_client_requests_total": 6, **sizes}, client_id="billing")
    until_equal(1, lambda: total(node, "kafka_connections", listener="PLAINTEXT"), "the open connections")
    client.close()
    until_equal(0, lambda: total(node, "kafka_connections", listener="PLAINTEXT"), "the open connections")
    expect(node, sizes, client_id="billing")


def http_counters_equal_what_a_client_sent(node, _prometheus):
    create(node, "clicks")
    route, body = "/api/v1/topics/{topic}/records", json.dumps({"records": [{"value": 1}, {"value": 2}]})
    answers = [node.request("POST", "topics/clicks/records", body), node.request("GET", "topics/absent/records?from=earliest")]
    assert [status for status, _ in answers] == [200, 404], answers
    received = sum(len(text.encode()) for _, text in answers)
    expect(node, {"http_requests_total": 2, "http_request_bytes_total": len(body), "http_response_bytes_total": received}, route=route)
    expect(node, {"topic_written_records_total": 2}, topic="clicks")


def a_refused_request_is_counted_and_logged_with_its_ids(node, _prometheus):
    create(node, "small", **{"max.message.bytes": "100"})
    client, large = Client(node, "careless"), wire.batch(b"x" * 200)
    assert client.produce("small", 0, large) != 0
    client.send("produce", 9, **produce_request("small", 0, large, 0))
    assert client.stream.read() == b""
    client.close()
    outdated = Client(node, "outdated")
    outdated.send("fetch", 3)
    assert outdated.stream.read() == b""
    outdated.close()
    for client_id, correlation_id, api, error in (
        ("careless", 7001, "Produce", "MESSAGE_TOO_LARGE"),
        ("careless", 7002, "Produce", "NETWORK_EXCEPTION"),
        ("outdated", 7001, "Fetch", "UNSUPPORTED_VERSION"),
    ):
        expect(node, {"kafka_errors_total": 1}, api=api, error=error)
        line = f'request refused .*client_id="{client_id}" correlation_id={correlation_id} api_key={api} .*error={error}'
        assert re.search(line, node.log()), node.log_tail()
    expect(node, {"topic_written_records_total": 0}, topic="small")


def client_ids_are_bounded_and_cannot_break_the_format(node, _prometheus):
    shown = {'a"} 1\nb\\': 'a"} 1?b\\', "\0": "?", "é" * 9000: "é" * 64, "": "", "(other)": "(other)"}
    client = Client(node, "")
    for client_id in [*shown, *(f"once-{number}" for number in range(300))]:
        client.client_id = client_id.encode()
        client.call("api_versions", 0)
        if client_id in shown:
            expect(node, {"kafka_client_requests_total": 1}, client_id=shown[client_id], listener="PLAINTEXT")
        if client_id == "(other)":
            promtool_accepts_the_page(node, None)
    client.client_id = b"busy"
    for _ in range(100):
        client.call("api_versions", 0)
    client.close()
    found = series(node, "millstream_kafka_client_requests_total", listener="PLAINTEXT")
    assert len(found) == 201 and total(node, "kafka_client_requests_total", client_id="busy") >= 98, found


def the_series_of_deleted_topics_and_groups_end(node, _prometheus):
    for topic in ("kept", "doomed"):
        create(node, topic)
        node.api("POST", f"topics/{topic}/records", {"records": [{"value": 1}] * 3})
        node.api("POST", "groups/readers/reset", {"topic": topic, "to": "earliest"})
    sample(node)
    expect(node, {"cluster_group_lag_records": 6, "cluster_group_lag_min_records": 6}, group="readers")
    node.api("DELETE", "topics/doomed")
    until(lambda: sample(node) or '"doomed"' not in page(node), "the topic's series end")
    expect(node, {"cluster_group_lag_records": 3}, group="readers")
    node.api("DELETE", "groups/readers")
    until(lambda: sample(node) or '"readers"' not in page(node), "the group's series end")


def resident_memory_is_that_of_the_process(node, _prometheus):
    def ratio():
        pages = int(pathlib.Path(f"/proc/{node.process.pid}/statm").read_text().split()[1])
        return series(node, "process_resident_memory_bytes")[0][1] / (pages * resource.getpagesize())

    until(ratio, "the metric agrees with the kernel", lambda it: 0.99 < it < 1.01)


def prometheus_fires_the_alerts_for_lag_and_late_records(node, prometheus):
    create(node, "backlog")
    client = Client(node, "loader")
    assert client.produce("backlog", 0, wire.batch_of([(None, None)] * LAG)) == 0
    client.close()
    for group, position in (("slow", "earliest"), ("fast", "latest")):
        node.api("POST", f"groups/{group}/reset", {"topic": "backlog", "to": position})
    late = [{"key": "a", "value": "1", "timestamp": time} for time in (600_000, *[5] * 20, 600_001)]
    deploy(node, "minutes", "window-aggregates.wasm", late, config={"aggregate": "count"})
    sample(node)
    expected = {("MillstreamGroupLag", "slow"), ("MillstreamLateRecords", "minutes")}
    # The refused requests of this test may raise the alert for produce errors.
    until_equal(expected, lambda: {it for it in prometheus.firing() if it[0] != "MillstreamProduceErrors"}, "the alerts")
    expect(node, {"processor_records_total": 20}, outcome="late")
    rules = [rule for group in prometheus.get("rules")["groups"] for rule in group["rules"]]
    assert not [rule for rule in rules if rule["health"] == "err"], rules


def the_examples_and_the_manual_name_only_metrics_that_exist(node, prometheus):
    dashboard, text = (EXAMPLES / "grafana-dashboard.json").read_text(), page(node)
    named = set(re.findall(r"\b(?:millstream|process)_\w+", dashboard + (EXAMPLES / "alerts.yml").read_text()))
    manual = (harness.ROOT / "docs/reference/metrics.md").read_text()
    for cell in re.findall(r"(?m)^\| (`\w+`(?:, `\w+`)*) \|", manual.split("## Limits")[0]):
        named |= {f"millstream_{name}" for name in re.findall(r"\w+", cell) if not name.startswith("plugin_")}
    missing = named - set(re.findall(r"(?m)^(?:# TYPE )?(\w+)", text))
    # Only a node with TLS has these. tests/cluster/certificates.py looks for them.
    missing = {name for name in missing if not name.startswith("millstream_certificate_")}
    # Only a node with a sink or a source has these. tests/cluster/sinks.py and sources.py look for them.
    missing = {name for name in missing if not re.match("millstream_(sink|source|cluster_sink)_", name)}
    # Only a broker with an archive has these. tests/clients/http/administration_cases.py looks for them.
    missing = {name for name in missing if not re.match("millstream_(backup|archive)_", name)}
    assert not missing, missing
    for panel in json.loads(dashboard)["panels"]:
        for target in panel.get("targets", []):
            expression = target["expr"].replace("$job", "millstream").replace("$__rate_interval", "1m")
            # A final `> 0` hides the series that are idle.
            until(lambda it=expression: prometheus.query(it.removesuffix(" > 0")), f"the panel {panel['title']!r} has data")


def promtool_accepts_the_page(node, _prometheus):
    checked = subprocess.run(["promtool", "check", "metrics"], input=page(node), capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr
    samples = [line.rsplit(" ", 1)[0] for line in page(node).split("\n") if not line.startswith("#")]
    assert len(samples) == len(set(samples)), "a series is repeated"


def promtool_accepts_the_alerts(_node, _prometheus):
    subprocess.run(["promtool", "check", "rules", EXAMPLES / "alerts.yml"], stdout=subprocess.DEVNULL, check=True)


def the_alerts_for_certificates_fire_in_time(_node, _prometheus):
    day, cases = 86400, []
    for alert, metric, firing, quiet in [
        ("Expires", "expiry_timestamp_seconds", 13 * day, 15 * day),
        ("AuthorityExpires", "authority_expiry_timestamp_seconds", 89 * day, 91 * day),
        ("NotLoaded", "reload_failed", 1, 0),
    ]:
        values = {"firing": firing, "quiet": quiet}
        series = [{"series": f'millstream_certificate_{metric}{{instance="{name}"}}', "values": f"{value}x20"} for name, value in values.items()]
        query = f'count by (instance) (ALERTS{{alertname="MillstreamCertificate{alert}", alertstate="firing"}})'
        check = {"expr": query, "eval_time": "15m", "exp_samples": [{"labels": '{instance="firing"}', "value": 1}]}
        cases.append({"interval": "1m", "input_series": series, "promql_expr_test": [check]})

    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [str(EXAMPLES / "alerts.yml")], "tests": cases}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], stdout=subprocess.DEVNULL, check=True)


CASES = [
    kafka_counters_equal_what_a_client_sent,
    http_counters_equal_what_a_client_sent,
    a_refused_request_is_counted_and_logged_with_its_ids,
    client_ids_are_bounded_and_cannot_break_the_format,
    the_series_of_deleted_topics_and_groups_end,
    resident_memory_is_that_of_the_process,
    prometheus_fires_the_alerts_for_lag_and_late_records,
    the_examples_and_the_manual_name_only_metrics_that_exist,
    promtool_accepts_the_page,
    promtool_accepts_the_alerts,
    the_alerts_for_certificates_fire_in_time,
]


def main():
    failed = 0
    with Cluster() as cluster, tempfile.TemporaryDirectory(prefix="millstream-prometheus-") as directory:
        (node,) = cluster.form(combined=1)
        prometheus = Prometheus(pathlib.Path(directory), node)
        try:
            for case in CASES:
                try:
                    case(node, prometheus)
                except (AssertionError, OSError, harness.ServerError, subprocess.CalledProcessError):
                    failed += 1
                    print(f"FAILED {case.__name__}\n{traceback.format_exc()}")
        finally:
            prometheus.process.kill()
            prometheus.process.wait()
    print(f"{len(CASES) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

"""The `rest` section: producing through the native API, REST v2 and REST v3."""

import dataclasses
import json
import subprocess

from tests.bench import clients, http_node
from tests.bench.http_node import CURRENT, PAGE_CACHE
from tests.bench.report import Group, ratio_verdict, table
from tests.bench.sides import Side

BASELINE = Side("baseline", "baseline")
LOAD_PROGRAM = clients.TESTS / ".cache" / "http-load"
TOPIC = "rest"
SECONDS, QUICK_SECONDS, WARM_UP_SECONDS = 3, 0.3, 0.2
CONNECTIONS, STREAMS = 64, 4
# Leaves room for the spread between rounds.
BASELINE_RATIO_MIN = 0.95
# For one record in a request, against a build of commit 9e7f7139.
BASELINE_CPU_RATIO_MAX = 0.6
# 100 bytes as compact JSON.
VALUE = {"id": 12345, "text": "x" * 78}
METRICS = {"records_per_second": "records/s", "cpu_seconds_per_million": "node s/M", "client_cores": "client cores"}


@dataclasses.dataclass(frozen=True)
class Rest:
    api: str
    # Per request, or per chunk of a stream.
    records: int
    is_stream: bool = False
    section = "rest"

    def labels(self):
        return ["streaming" if self.is_stream else f"{self.records} per request", self.api]

    def request(self, cluster_id):
        """The target, the content type and the body."""
        if self.api == "v3":
            body = line({"value": {"type": "JSON", "data": VALUE}}) * self.records
            return f"/v3/clusters/{cluster_id}/topics/{TOPIC}/records", "application/json", body
        native = f"/api/v1/topics/{TOPIC}/records"
        if self.is_stream:
            return native, "application/x-ndjson", line({"value": VALUE}) * self.records
        body = line({"records": [{"value": VALUE}] * self.records})
        if self.api == "v2":
            return f"/topics/{TOPIC}", "application/vnd.kafka.json.v2+json", body
        return native, "application/json", body


CELLS = [Rest(api, records) for records in (1, 100) for api in ("native", "v2", "v3")]
CELLS += [Rest(api, 100, is_stream=True) for api in ("native", "v3")]
HEADLINE = Rest("native", 1)
# Every release has these.
BASELINE_CELLS = [HEADLINE, Rest("native", 100)]


def line(value):
    return json.dumps(value, separators=(",", ":")) + "\n"


def build_load():
    subprocess.run(["go", "build", "-o", LOAD_PROGRAM, clients.TESTS / "bench" / "http_load.go"], check=True)


def samples(options):
    build_load()
    for turn in range(options.rounds):
        for cell in CELLS:
            sides = [CURRENT, BASELINE] if options.baseline and cell in BASELINE_CELLS else [CURRENT]
            sides += [PAGE_CACHE] if cell == HEADLINE else []
            for side in reversed(sides) if turn % 2 else sides:
                with http_node.running(TOPIC, 1, options.baseline if side == BASELINE else None, side) as node:
                    produce(node, cell, WARM_UP_SECONDS)
                    yield cell, side, produce(node, cell, QUICK_SECONDS if options.quick else SECONDS)


def produce(node, cell, duration):
    def end_offset():
        return node.get(f"topics/{TOPIC}")["partitions"][0]["end"]

    target, content_type, body = cell.request(node.get("cluster")["id"])
    flags = {
        "address": f"127.0.0.1:{node.http_port}", "target": target, "type": content_type, "body": body,
        "duration": f"{duration}s", "stream": cell.is_stream, "connections": STREAMS if cell.is_stream else CONNECTIONS,
    }  # fmt: skip
    before = end_offset()
    load = clients.run([LOAD_PROGRAM, *(f"-{name}={value}" for name, value in flags.items())], node.process_id())
    bodies, seconds = map(float, load.output.split())
    # v2, v3 and streams report failed records with status 200, so the log decides.
    stored = end_offset() - before
    if not stored or stored != bodies * cell.records:
        raise clients.ClientError(f"{cell}: sent {bodies * cell.records:.0f} records, but {stored} were stored")
    return {
        "records_per_second": stored / seconds,
        "cpu_seconds_per_million": load.broker_cpu_seconds / stored * 1e6,
        "client_cores": load.client_cpu_seconds / seconds,
        "other_cores": load.other_cores,
    }


def measured_sides(results):
    return [CURRENT, PAGE_CACHE, *([BASELINE] if (HEADLINE, BASELINE.key) in results.samples else [])]


def tables(results):
    sides = measured_sides(results)
    rows = [[*cell.labels(), *(results.text(cell, side, metric) for side in sides for metric in METRICS)] for cell in CELLS]
    groups = [Group(side.title, list(METRICS.values())) for side in sides]
    return ["", "Producing over HTTP (s/M: CPU seconds per million records)", *table(2, groups, rows)]


def verdicts(results):
    for cell in BASELINE_CELLS if BASELINE in measured_sides(results) else ():
        ratio = results.ratio(cell, CURRENT, "records_per_second", BASELINE)
        yield ratio_verdict(f"{', '.join(cell.labels())}: rate to the baseline's", ratio, least=BASELINE_RATIO_MIN)
        if cell.records == 1:
            cpu = results.ratio(cell, CURRENT, "cpu_seconds_per_million", BASELINE)
            yield ratio_verdict(f"{', '.join(cell.labels())}: CPU to the baseline's", cpu, most=BASELINE_CPU_RATIO_MAX)

"""The `search` section: the node's search beside a Java consumer that reads and filters the same topic."""

import contextlib
import dataclasses
import subprocess
import time
from urllib.parse import urlencode

from tests.bench import http_node, measure
from tests.bench.clients import TESTS, ClientError
from tests.bench.report import Group, ratio_text, table
from tests.bench.sides import Side

CURRENT, CONSUMER = Side("current", "Millstream's search"), Side("consumer", "Java consumer", kind="client")
TOPIC, PARTITIONS = "orders", 4
RECORDS, QUICK_RECORDS = 10_000_000, 200_000
RECORDS_PER_REQUEST, RECORDS_PER_MATCH = 2000, 200_000
# The same condition for the node and for ConsumerSearch.java.
CONDITIONS = {"text": ({"text": "refund"}, "text refund"), "CEL": ({"filter": "value.amount > 1000"}, "amount 1000")}
METRICS = {"seconds": "seconds", "records_per_second": "records/s", "cpu_seconds_per_million": "CPU s/M"}


@dataclasses.dataclass(frozen=True)
class Search:
    condition: str
    order: str
    section = "search"

    def labels(self):
        return [self.condition, f"{self.order} first"]


CELLS = [Search(condition, order) for condition in CONDITIONS for order in ("oldest", "newest")]


def samples(options):
    records = QUICK_RECORDS if options.quick else RECORDS
    with http_node.running(TOPIC, PARTITIONS) as node, java_consumer(node) as java:
        fill(node, records)
        forwards = [cell for cell in CELLS if cell.order == "oldest"]
        # Warms up the JIT compiler and the page cache.
        for cell in forwards:
            measure_consumer(node, java, cell, records)
        for _ in range(options.rounds):
            for cell in CELLS:
                yield cell, CURRENT, timed(lambda: search_on_node(node, cell), [node.process_id()], records)
                if cell in forwards:
                    yield cell, CONSUMER, measure_consumer(node, java, cell, records)


def fill(node, records):
    def record(number):
        amount, status = (number % 1000, "shipped") if number % RECORDS_PER_MATCH else (5000, "Refund")
        value = f'{{"id":{number},"amount":{amount},"status":"{status}","region":"eu-west","items":[3,14],"gift":false}}'
        return f'{{"key":"customer-{number % 9973}","value":{value}}}'

    for first in range(0, records, RECORDS_PER_REQUEST):
        batch = ",".join(map(record, range(first, first + RECORDS_PER_REQUEST)))
        node.api("POST", f"topics/{TOPIC}/records", f'{{"records":[{batch}]}}')


@contextlib.contextmanager
def java_consumer(node):
    kafka = TESTS / "peers" / "kafka"
    libraries = subprocess.check_output([kafka / "fetch"], text=True).strip()
    command = ["java", "-Xmx1G", f"-Dlog4j2.configurationFile={kafka}/log4j2-tools.xml", "-cp", f"{libraries}/*"]
    command += [TESTS / "bench" / "ConsumerSearch.java", node.bootstrap, TOPIC]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:
        try:
            yield java
        finally:
            java.kill()


def search_on_node(node, cell):
    query, read, matched = {**CONDITIONS[cell.condition][0], "order": cell.order}, 0, 0
    while True:
        page = node.get(f"topics/{TOPIC}/search?{urlencode(query)}")
        read += page["progress"]["records_read"]
        matched += len(page["records"])
        if page["next"] is None:
            return read, matched
        query["cursor"] = page["next"]


def measure_consumer(node, java, cell, records):
    def search():
        print(CONDITIONS[cell.condition][1], file=java.stdin, flush=True)
        return tuple(map(int, java.stdout.readline().split()))

    sample = timed(search, [node.process_id(), java.pid], records)
    java.stdout.readline()
    return sample


def timed(search, process_ids, records):
    def clocks():
        return time.monotonic(), sum(map(measure.cpu_seconds, process_ids)), measure.machine_busy_seconds()

    begun, counts = clocks(), search()
    seconds, cpu, busy = (after - before for before, after in zip(begun, clocks()))
    if counts != (expected := (records, records // RECORDS_PER_MATCH)):
        raise ClientError(f"records read and matched: expected {expected}, found {counts}")
    return {
        "seconds": seconds,
        "records_per_second": records / seconds,
        "cpu_seconds_per_million": cpu / records * 1e6,
        "other_cores": max(0, busy - cpu) / seconds,
    }


def tables(results):
    sides, rows = (CURRENT, CONSUMER), []
    for cell in CELLS:
        figures = [results.text(cell, side, metric) for side in sides for metric in METRICS]
        rows.append([*cell.labels(), *figures, ratio_text(results.ratio(cell, CURRENT, "records_per_second", CONSUMER))])
    groups = [*(Group(side.title, list(METRICS.values())) for side in sides), Group("to the consumer's", ["rate"])]
    return ["", "Searching a whole topic (s/M: seconds per million records, node and consumer)", *table(2, groups, rows)]

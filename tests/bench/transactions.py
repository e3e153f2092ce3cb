"""The `transactions` section: producers that commit transactions of ten records as fast as they can, beside Kafka."""

import contextlib
import dataclasses
import os
import pathlib
import re
import sys
import tempfile

from tests.bench import clients, sides
from tests.bench.cells import JAVA, LIBRDKAFKA
from tests.bench.clients import ClientError
from tests.bench.report import OURS, comparison_table, ratio_verdict
from tests.harness import server as harness
from tests.harness.messages import Request

HERE = pathlib.Path(__file__).resolve().parent
CURRENT = sides.FSYNC
RECORDS_PER_TRANSACTION, RECORD_BYTES = 10, 100
RATE, CPU = "transactions_per_second", "cpu_microseconds"
RATE_RATIO_MIN, CPU_RATIO_MAX = 2, 0.3
READ_COMMITTED, LATEST = 1, -1


@dataclasses.dataclass(frozen=True)
class Commits:
    client: str
    producers: int

    section = "transactions"
    acks = "all"

    def labels(self):
        protocol = "V2" if self.client == JAVA else "older protocol"
        return [f"{self.client}, {protocol}", f"{self.producers} producer{'s' * (self.producers > 1)}"]


@dataclasses.dataclass(frozen=True)
class Durations:
    """In seconds. A client's first seconds count for the broker's CPU time, but not for the rate."""

    kafka_warm_up: int
    our_warm_up: int
    client_warm_up: int
    measured: int


FULL, QUICK = Durations(60, 5, 5, 10), Durations(10, 1, 2, 2)
CELLS = [Commits(JAVA, 1), Commits(JAVA, 8), Commits(LIBRDKAFKA, 1)]
# One producer is too slow to bring Kafka's JIT compiler through the hot paths.
WARM_UP_PRODUCERS = 32
# Under this load, Kafka often fails a Java producer with INVALID_TXN_STATE. Millstream gets one attempt.
KAFKA_ATTEMPTS = 10


def samples(options):
    durations = QUICK if options.quick else FULL
    with tempfile.TemporaryDirectory(prefix="millstream-bench-transactions-") as classes:
        commands = {
            JAVA: clients.compile_java(HERE / "TransactionalProducers.java", classes),
            LIBRDKAFKA: [sys.executable, HERE / "transactional_producers.py"],
        }
        for turn in range(options.rounds):
            first = turn % len(sides.SIDES)
            for side in (*sides.SIDES[first:], *sides.SIDES[:first]):
                with running(side, options.slow_sync) as server:
                    seconds = (durations.our_warm_up if side.ours else durations.kafka_warm_up) / len(commands)
                    for client, command in commands.items():
                        run_on(side, server, command, f"warm-up-{client}", WARM_UP_PRODUCERS, 0, seconds)
                    for cell in CELLS:
                        topic, timing = f"{cell.client}-{cell.producers}", (durations.client_warm_up, durations.measured)
                        yield cell, side, run_on(side, server, commands[cell.client], topic, cell.producers, *timing)


@contextlib.contextmanager
def running(side, slow_sync_ms):
    with tempfile.TemporaryDirectory(prefix=f"millstream-bench-{side.key}-") as directory:
        server = sides.start(side, pathlib.Path(directory) / "node", slow_sync_ms)
        try:
            yield server
        finally:
            server.kill()
    os.sync()


def run_on(side, server, command, topic, *load):
    for attempt in range(1 if side.ours else KAFKA_ATTEMPTS):
        try:
            return run(server, command, f"{topic}-{attempt}", *load)
        except ClientError as error:
            failure = f"{side.title}: {error}"
            print(f"failed on {failure}", file=sys.stderr)
    raise ClientError(failure)


def run(server, command, topic, producers, warm_up_seconds, seconds):
    """Each producer writes to a partition of its own in a new topic. Returns the sample."""
    new = {"Name": topic, "NumPartitions": producers, "ReplicationFactor": 1}
    (created,) = Request(server.port, "create_topics", 7, {"Topics": [new]}).response()["Topics"]
    if created["ErrorCode"]:
        raise ClientError(f"creating {topic} failed: {created}")
    sizes = [producers, RECORDS_PER_TRANSACTION, RECORD_BYTES, warm_up_seconds, seconds]
    load = clients.run_without_compiler([*command, server.bootstrap, topic, *sizes], server.process_id())
    if not (found := re.search(r"^committed=(\d+) measured=(\d+)$", load.output, re.MULTILINE)):
        raise ClientError(f"the producers printed no result: {load.output[-600:]}")
    committed, rate = int(found[1]), int(found[2]) / seconds
    # A marker follows the records of each transaction.
    offsets = committed * (RECORDS_PER_TRANSACTION + 1)
    harness.wait_for(lambda: stable_offsets(server, topic, producers) >= offsets, f"{committed} transactions are stable")
    return {
        RATE: rate,
        CPU: load.broker_cpu_seconds / committed * 1e6,
        "records_per_second": rate * RECORDS_PER_TRANSACTION,
        "client_cpu_seconds": load.client_cpu_seconds,
        "other_cores": load.other_cores,
    }


def stable_offsets(server, topic, partitions):
    wanted = [{"PartitionIndex": index, "Timestamp": LATEST} for index in range(partitions)]
    fields = {"ReplicaId": -1, "IsolationLevel": READ_COMMITTED, "Topics": [{"Name": topic, "Partitions": wanted}]}
    (found,) = Request(server.port, "list_offsets", 7, fields).response()["Topics"]
    return sum(partition["Offset"] for partition in found["Partitions"])


def tables(results):
    title = f"Transactions of {RECORDS_PER_TRANSACTION} records of {RECORD_BYTES} bytes (the broker's CPU time for each)"
    return ["", title, *comparison_table(results, CELLS, {RATE: "per s", CPU: "CPU µs"})]


def verdicts(results):
    for cell in CELLS:
        for side in (side for side in OURS if (cell, side.key) in results.samples):
            name = f"transactions, {', '.join(cell.labels())}, {side.key}"
            yield ratio_verdict(f"{name}: rate to Kafka's", results.ratio(cell, side, RATE), least=RATE_RATIO_MIN)
            yield ratio_verdict(f"{name}: CPU to Kafka's", results.ratio(cell, side, CPU), most=CPU_RATIO_MAX)

"""The `tls` section: librdkafka produces and consumes 1 GiB in values of 1 KiB over TLS, beside Kafka."""

import contextlib
import dataclasses
import os
import pathlib
import subprocess
import tempfile
import time

from tests.bench import cells, cost, measure, sides
from tests.bench.clients import CLIENT_SECONDS_MAX, ClientError
from tests.bench.report import comparison_table, ratio_verdict
from tests.harness import server as harness

CURRENT = sides.FSYNC
RECORDS, RECORDS_PER_FLUSH = 1 << 20, 1 << 16
CPU, CPU_RATIO_MAX = "cpu_seconds_per_gib", 0.5


@dataclasses.dataclass(frozen=True)
class Tls:
    work: str
    acks: str | None = None
    section = "tls"

    def labels(self):
        return [self.work]


CELLS = PRODUCE, CONSUME = Tls("produce", "all"), Tls("consume")


def samples(options):
    for side in sides.SIDES:
        with running(side) as (server, client):
            # The first round warms Kafka up.
            for turn in range(1 + options.rounds):
                measured = one_round(server, client, str(turn), options.scale.records(RECORDS))
                yield from ((cell, side, sample) for cell, sample in measured if turn)


def with_tls(server, directory, protocol):
    """Adds a listener with TLS, and returns a client's settings for it."""
    subprocess.run([harness.binary(), "security", "init", directory, "--node=127.0.0.1"], check=True, capture_output=True)
    address = f"127.0.0.1:{harness.claim_port()}"
    listeners = f"PLAINTEXT://{server.bootstrap},{protocol}://{address}"
    server.settings |= {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{server.port + 1}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,{protocol}:{protocol}",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": directory / "127.0.0.1/node.pem",
    }
    return {"bootstrap.servers": address, "security.protocol": protocol, "ssl.ca.location": str(directory / "ca.pem")}


@contextlib.contextmanager
def running(side):
    with tempfile.TemporaryDirectory(prefix="millstream-bench-tls-") as directory:
        server = (harness.Millstream if side.ours else harness.Kafka)(pathlib.Path(directory, "node"), dict(side.settings))
        client = with_tls(server, pathlib.Path(directory, "secure"), "SSL")
        try:
            yield server.start(), client
        finally:
            server.kill()
    os.sync()


def one_round(server, client, topic, records):
    def clocks():
        return time.monotonic(), measure.cpu_seconds(server.process_id()) - measure.compiler_seconds(server.process_id())

    def sample(work):
        begun = clocks()
        work(client, topic, records)
        seconds, cpu = (after - before for before, after in zip(begun, clocks()))
        mebibytes = records * cells.KIB / 2**20
        return {"records_per_second": records / seconds, "mib_per_second": mebibytes / seconds, CPU: cpu / mebibytes * 1024}

    sides.command(server.bootstrap, "topic", "create", topic, "--partitions=1")
    measured = [(PRODUCE, sample(produce)), (CONSUME, sample(cost.consume))]
    sides.command(server.bootstrap, "topic", "delete", topic, "--yes")
    return measured


def produce(client, topic, records):
    # Imported here, so that checks.py runs without the client's library.
    from confluent_kafka import Producer

    producer, value = Producer(client | {"batch.size": 128 << 10, "acks": "all", "queue.buffering.max.messages": 0}), bytes(cells.KIB)
    for first in range(0, records, RECORDS_PER_FLUSH):
        for _ in range(min(RECORDS_PER_FLUSH, records - first)):
            producer.produce(topic, value)
        if producer.flush(CLIENT_SECONDS_MAX):
            raise ClientError("the producer did not finish")


def tables(results):
    return ["", "TLS: librdkafka, values of 1 KiB", *comparison_table(results, CELLS, {"mib_per_second": "MiB/s", CPU: "s/GiB"})]


def verdicts(results):
    for cell in CELLS:
        yield ratio_verdict(f"{cell.work} over TLS: CPU to Kafka's", results.ratio(cell, sides.REPLICATED, CPU), most=CPU_RATIO_MAX)

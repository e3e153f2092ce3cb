"""The `spread` section: batches of ten records, over one or 1,000 connections to one or 1,000 partitions, beside Kafka."""

import dataclasses
import subprocess

from tests.bench import clients, sides
from tests.bench.report import comparison_table
from tests.bench.transactions import running

CURRENT = sides.FSYNC
SECONDS, KAFKA_WARM_UP_SECONDS = 2, 20
COLUMNS = {"records_per_second": "records/s", "cpu_seconds_per_million": "s/M"}


@dataclasses.dataclass(frozen=True)
class Spread:
    connections: int
    partitions: int

    section = "spread"
    acks = "all"

    def labels(self):
        return [f"{count:,} {noun}{'s' * (count > 1)}" for count, noun in ((self.connections, "connection"), (self.partitions, "partition"))]


CELLS = [Spread(connections, partitions) for partitions in (1, 1000) for connections in (1, 1000)]


def samples(options):
    subprocess.run([clients.TESTS / "setup", "go"], check=True)
    for side in sides.SIDES:
        with running(side, options.slow_sync) as server:
            if not side.ours:
                clients.go_load(server, "spread", 16, 16, options.scale.seconds(KAFKA_WARM_UP_SECONDS))
            # The first sample opens the files.
            durations = [options.scale.seconds(SECONDS)] * (1 + options.rounds)
            for cell in CELLS:
                for it in clients.go_load(server, "spread", cell.connections, cell.partitions, *durations)["spread"][1:]:
                    yield cell, side, dict(zip(COLUMNS, (it.records / it.seconds, it.cpu_seconds / it.records * 1e6)))


def tables(results):
    title = "Batches of ten records of 100 bytes, acks=all, with one request in flight on each connection"
    return ["", title, *comparison_table(results, CELLS, COLUMNS)]

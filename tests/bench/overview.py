"""The main results of a run: a Markdown table and an SVG chart for docs/benchmarks.md."""

import dataclasses
from xml.sax.saxutils import escape

from tests.bench import cells, cluster_cells, http_node, pipelines, rest, sides, tls, transactions, windows
from tests.bench.cells import JAVA, KIB, LIBRDKAFKA
from tests.bench.report import MISSING

COLUMNS = {
    sides.FSYNC: "Millstream, fsync (default)", sides.KAFKA_FSYNC: "Kafka, fsync",
    sides.REPLICATED: "Millstream, page cache", sides.KAFKA: "Kafka, page cache (default)",
}  # fmt: skip
COLOURS = ("#0b5cad", "#a8480b", "#7fb5e8", "#f0b27a")
# Kafka Streams runs only on a broker with default settings.
WITH_STREAMS = (http_node.CURRENT, None, http_node.PAGE_CACHE, windows.STREAMS)
BYTES, RECORDS = ("mib_per_second", "cpu_seconds_per_gib"), ("records_per_second", "cpu_seconds_per_million")
PER_GIB, PER_MILLION = "MiB/s (CPU s/GiB)", "records/s (CPU s/million)"
LABEL_WIDTH, BARS_WIDTH, WIDTH, BAR_HEIGHT, ROW_HEIGHT, TOP = 300, 440, 800, 12, 62, 64


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    unit: str
    cell: object
    metrics: tuple
    sides: tuple = tuple(COLUMNS)

    def figures(self, results):
        """The medians for each column, or None if it has none."""
        found = ([side and results.median(self.cell, side, metric) for metric in self.metrics] for side in self.sides)
        return [None if None in it else it for it in found]


ROWS = [
    *(
        Row(f"Produce, {client}, {cells.bytes_text(size)}", PER_GIB, cells.Produce(client, size, "all", batch_kib), BYTES)
        for client in (LIBRDKAFKA, JAVA)
        for size, batch_kib in ((KIB, 128), (100, 16))
    ),
    *(Row(f"Consume, {client}, 1 KiB", PER_GIB, cells.Consume(client, KIB), BYTES) for client in (LIBRDKAFKA, JAVA)),
    Row("Consume from disk, librdkafka, 1 KiB", PER_GIB, cells.CONSUME_FROM_DISK, BYTES),
    *(Row(f"{cell.work.title()} over TLS, 1 KiB", PER_GIB, cell, BYTES) for cell in tls.CELLS),
    Row("Produce to three replicas, 1 KiB", PER_GIB, cluster_cells.REPLICATION[0], BYTES),
    Row("Latency at 10,000 records/s", "ms, median (p99)", cells.Latency(10_000, 5), ("p50_ms", "p99_ms")),
    Row("Stall after `kill -9` of the leader", "s", cluster_cells.Failover(), ("stall_seconds",)),
    Row("Transactions, one Java producer", "per second (CPU µs each)", transactions.CELLS[0], (transactions.RATE, transactions.CPU)),
    Row("REST, one record per request", PER_MILLION, rest.HEADLINE, RECORDS, WITH_STREAMS),
    Row("Windowed count, a million keys", PER_MILLION, windows.HEADLINE, RECORDS, WITH_STREAMS),
    Row("Pipeline: revenue per minute", PER_MILLION, pipelines.HEADLINE, RECORDS, WITH_STREAMS),
]


def rounded(value):
    return f"{float(f'{value:.3g}'):,.10g}"


def markdown(results):
    """Leaves out the rows that the run has not measured."""

    def text(figures):
        return " ".join([rounded(figures[0]), *(f"({rounded(it)})" for it in figures[1:])]) if figures else MISSING

    rows = [[row.title, row.unit, *map(text, figures)] for row in ROWS if any(figures := row.figures(results))]
    head = ["Work", "Unit", *COLUMNS.values()]
    return [f"| {' | '.join(it)} |" for it in (head, ["---"] * len(head), *rows)] if rows else []


def chart(results):
    """Bars of CPU time. Each row has its own scale, and its labels are relative to Kafka's defaults."""

    def text(x, y, content, size=13):
        return f'<text x="{x:.0f}" y="{y}" font-size="{size}">{escape(content)}</text>'

    def bar(x, y, width, colour):
        return f'<rect x="{x}" y="{y}" width="{width:.0f}" height="{BAR_HEIGHT - 1}" fill="{colour}"/>'

    rows = [(row, figures) for row in ROWS if "CPU" in row.unit and (figures := row.figures(results))[-1]]
    parts = [text(12, 22, "CPU time for the same work, relative to Kafka's defaults. Shorter is better.", 15)]
    for index, (title, colour) in enumerate(zip(COLUMNS.values(), COLOURS)):
        left = 12 + index * (WIDTH - 24) // len(COLUMNS)
        parts += [bar(left, 36, BAR_HEIGHT, colour), text(left + 16, 46, title, 11)]
    for index, (row, figures) in enumerate(rows):
        top, bars = TOP + index * ROW_HEIGHT, [(it[1] / figures[-1][1], colour) for it, colour in zip(figures, COLOURS) if it]
        parts.append(text(12, top + len(bars) * BAR_HEIGHT // 2 + 4, row.title))
        for line, (ratio, colour) in enumerate(bars):
            y, width = top + line * BAR_HEIGHT, BARS_WIDTH * ratio / max(bars)[0]
            parts += [bar(LABEL_WIDTH, y, width, colour), text(LABEL_WIDTH + width + 4, y + 10, f"{ratio:.2f}×", 11)]
    size = f'width="{WIDTH}" height="{TOP + len(rows) * ROW_HEIGHT}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif">', f'<rect {size} fill="#fff"/>', *parts, "</svg>", ""])

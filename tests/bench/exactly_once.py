"""The `exactly-once` section: the count of `windows` with both guarantees, beside Kafka Streams with exactly_once_v2."""

import dataclasses

from tests.bench import windows
from tests.bench.report import Group, ratio_text, ratio_verdict, table
from tests.bench.windows import (
    AT_LEAST_ONCE,
    CURRENT,
    EXACTLY_ONCE,
    FEW_KEYS,
    MANY_KEYS,
    METRICS,
    STREAMS,
    STREAMS_EMIT,
)

# With fewer records, the start of a processor would hide the difference between the guarantees.
QUICK_RECORDS = 2_000_000
CPU = "cpu_seconds_per_million"
TO_AT_LEAST_ONCE_MAX, TO_STREAMS_MAX = 1.2, 0.15


class Count(windows.Count):
    section = "exactly-once"

    def labels(self):
        return [*super().labels(), self.guarantee]


CELLS = [Count(cell.keys, cell.emit, guarantee) for cell in windows.CELLS for guarantee in (AT_LEAST_ONCE, EXACTLY_ONCE)]


def samples(options):
    cells = [cell for cell in CELLS if cell.keys in ((FEW_KEYS,) if options.quick else (FEW_KEYS, MANY_KEYS))]
    return windows.samples_of(cells, QUICK_RECORDS if options.quick else windows.RECORDS, options.rounds)


def measured(results):
    return [cell for cell in CELLS if (cell, CURRENT.key) in results.samples or results.failed(cell, CURRENT)]


def ratios(results, cell):
    """The CPU time of an exactly-once cell to that of at-least-once, and to that of Kafka Streams."""
    ours = results.median(cell, CURRENT, CPU)
    others = (
        results.median(dataclasses.replace(cell, guarantee=AT_LEAST_ONCE), CURRENT, CPU),
        results.median(dataclasses.replace(cell, emit=STREAMS_EMIT), STREAMS, CPU),
    )
    return [ours / other if ours and other and cell.guarantee == EXACTLY_ONCE else None for other in others]


def tables(results):
    both = (CURRENT, STREAMS)
    groups = [Group(side.title, list(METRICS.values())) for side in both]
    groups.append(Group("CPU to that of", [AT_LEAST_ONCE, STREAMS.title]))
    rows = [
        [
            *cell.labels(),
            *(results.text(cell, side, metric) for side in both for metric in METRICS),
            *map(ratio_text, ratios(results, cell)),
        ]
        for cell in measured(results)
    ]
    title = "Windowed count by guarantee. A run fails unless its committed counts equal those of Kafka Streams"
    return ["", title, *table(3, groups, rows)]


def verdicts(results):
    for cell in (cell for cell in measured(results) if cell.guarantee == EXACTLY_ONCE):
        name, (to_at_least_once, to_streams) = ", ".join(cell.labels()), ratios(results, cell)
        yield ratio_verdict(f"{name}: CPU to {AT_LEAST_ONCE}", to_at_least_once, most=TO_AT_LEAST_ONCE_MAX)
        yield ratio_verdict(f"{name}: CPU to {STREAMS.title}", to_streams, most=TO_STREAMS_MAX)

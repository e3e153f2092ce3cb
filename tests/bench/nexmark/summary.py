"""The tables and verdicts of the `nexmark` section."""

import statistics
from collections.abc import Iterator

from tests.bench import report
from tests.bench.nexmark import queries
from tests.bench.nexmark.queries import Query
from tests.bench.nexmark.usage import COLLECTOR, COMPILER, CPU, HEAP, INTERNAL, MEMORY, WALL
from tests.bench.report import Group, Results, Verdict
from tests.bench.sides import Side

OURS = Side("ours", "Millstream")
FLINK = Side("flink", "Flink", kind="flink")
SHARED_COLUMNS = {CPU: "CPU s", MEMORY: "peak MiB", WALL: "wall s"}
COLUMNS = {
    OURS: SHARED_COLUMNS | {INTERNAL: "internal MiB"},
    FLINK: SHARED_COLUMNS | {HEAP: "heap GiB", COLLECTOR: "GC s", COMPILER: "JIT s"},
}
RATIOS = {CPU: "CPU", MEMORY: "memory"}

SMALL = 1_000_000
LARGE = 10_000_000
CPU_MEAN_MAX = 0.4
CPU_EACH_MAX = 1
MEMORY_MEAN_MAX = 0.3
GROWTH_MAX = 13
# The growth of a cheaper query says more about its start than about its work.
GROWTH_CPU_SECONDS_MIN = 2
GROWTH_ROUNDS_MIN = 3


def tables(results: Results) -> list[str]:
    lines = []
    for events in sorted({query.events for query in measured(results)}):
        title = f"Nexmark, {events:,} events, exactly once. CPU and memory include the broker. Flink's empty job is taken off"
        lines += ["", title, *table(results, events)]

    steps = "; ".join(f"{name} {', '.join(names)}" for name, names in queries.INTERVAL_STEPS.items())
    lines.append(f"These steps have `emit: interval` of {queries.UPDATE_DELAY}, like Flink's mini-batches: {steps}")
    for query, side, reason in results.failures:
        if isinstance(query, Query):
            lines.append(f"FAILED {query.name}, {side}: {reason}")
    return lines


def table(results: Results, events: int) -> list[str]:
    shown = [query for query in all_queries(events) if query in measured(results)]
    rows = []
    for query in shown:
        row = [query.name]
        for side, columns in COLUMNS.items():
            row += [str(rounds(results, query, side)), *(results.text(query, side, metric) for metric in columns)]
        rows.append(row + [report.ratio_text(results.ratio(query, OURS, metric, FLINK)) for metric in RATIOS])

    groups = [Group(side.title, ["rounds", *columns.values()]) for side, columns in COLUMNS.items()]
    lines = report.table(1, [*groups, Group("to Flink", list(RATIOS.values()))], rows)

    compared = [query for query in shown if results.ratio(query, OURS, CPU, FLINK)]
    if compared:
        means = (f"{title} {report.ratio_text(mean_ratio(results, compared, metric))}" for metric, title in RATIOS.items())
        lines.append(f"Geometric mean of {len(compared)} of {len(queries.NAMES)} queries: {', '.join(means)}")
    return lines


def verdicts(results: Results) -> Iterator[Verdict]:
    """There are none without a run on the large input. A query that is missing there meets no bound."""
    large = all_queries(LARGE)
    if measured(results).isdisjoint(large):
        return

    yield report.ratio_verdict("Nexmark: CPU to Flink, geometric mean", mean_ratio(results, large, CPU), most=CPU_MEAN_MAX)

    ratios = {query.name: results.ratio(query, OURS, CPU, FLINK) for query in large}
    yield worst("Nexmark: CPU to Flink, worst query", ratios, CPU_EACH_MAX)

    memory = mean_ratio(results, large, MEMORY)
    yield report.ratio_verdict("Nexmark: peak memory to Flink, geometric mean", memory, most=MEMORY_MEAN_MAX)

    yield worst("Nexmark: CPU with ten times the events, worst query", growths(results), GROWTH_MAX)


def growths(results: Results) -> dict[str, float | None]:
    found = {}
    for name in queries.NAMES:
        small = results.median(Query(name, SMALL), OURS, CPU)
        large = results.median(Query(name, LARGE), OURS, CPU)

        if small is None or rounds(results, Query(name, SMALL), OURS) < GROWTH_ROUNDS_MIN:
            found[name] = None
        elif small > GROWTH_CPU_SECONDS_MIN:
            found[name] = large and large / small
    return found


def worst(what: str, ratios: dict[str, float | None], bound: float) -> Verdict:
    """Names each query that misses the bound."""
    if not ratios:
        return Verdict(f"{what}: no query is concerned", True)

    details = [f"{name} {report.ratio_text(ratio)}" for name, ratio in ratios.items() if ratio and ratio > bound]
    missing = [name for name, ratio in ratios.items() if not ratio]
    if missing:
        details.append(f"too few samples of {', '.join(missing)}")

    verdict = report.ratio_verdict(what, None if missing else max(ratios.values()), most=bound)
    return Verdict(verdict.text, verdict.met, tuple(details), verdict.shares)


def mean_ratio(results: Results, among: list[Query], metric: str) -> float | None:
    ratios = [results.ratio(query, OURS, metric, FLINK) for query in among]
    return statistics.geometric_mean(ratios) if all(ratios) else None


def all_queries(events: int) -> list[Query]:
    return [Query(name, events) for name in queries.NAMES]


def measured(results: Results) -> set[Query]:
    return {cell for cell, *_ in [*results.samples, *results.failures] if isinstance(cell, Query)}


def rounds(results: Results, query: Query, side: Side) -> int:
    return len(results.samples.get((query, side.key), []))

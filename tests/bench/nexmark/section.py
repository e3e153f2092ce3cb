"""The `nexmark` section: the queries of examples/nexmark beside Flink. This file chooses the runs and checks their results."""

import argparse
import pathlib
import subprocess
from collections.abc import Callable

import duckdb
from confluent_kafka import KafkaException

from tests.bench import measure
from tests.bench.clients import ClientError
from tests.bench.nexmark import backlog, comparison, events, flink_side, heap, ours, queries, usage
from tests.bench.nexmark.backlog import Backlog
from tests.bench.nexmark.queries import Query
from tests.bench.nexmark.saved import SavedSamples
from tests.bench.nexmark.summary import FLINK, OURS, SMALL
from tests.bench.report import Results
from tests.harness import server as harness

NAME = Query.section
SIDES = {side.key: side for side in (OURS, FLINK)}
QUICK_EVENTS = 20_000
RUN_ERRORS = (ClientError, harness.ServerError, KafkaException, OSError, subprocess.SubprocessError, duckdb.Error)

Note = Callable[[str], None]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group(f"the section {NAME}, which runs only if --only names it")
    group.add_argument("--events", type=int, metavar="COUNT", help=f"default {SMALL}; {QUICK_EVENTS} with --quick")
    group.add_argument("--queries", default=",".join(queries.NAMES), help="such as q4,q17 (default: all)")

    samples = "where samples are saved, and from where a run resumes (default: %(default)s)"
    group.add_argument("--samples", type=pathlib.Path, default=queries.CACHE / "samples.jsonl", metavar="FILE", help=samples)

    profile = "run one query once on our side under `perf record`, and save no sample"
    group.add_argument("--perf", type=pathlib.Path, metavar="FILE", help=profile)


def check_arguments(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    if options.events is None:
        options.events = QUICK_EVENTS if options.quick else SMALL
    options.queries = options.queries.split(",")

    if not set(options.queries) <= set(queries.NAMES) or options.events < QUICK_EVENTS:
        parser.error(f"queries are {','.join(queries.NAMES)}; events are at least {QUICK_EVENTS}")
    if options.perf and (options.only != [NAME] or len(options.queries) != 1):
        parser.error(f"--perf needs --only {NAME} and one query")
    if options.perf:
        options.sides = [OURS.key]
        options.rounds = 1
    if NAME in options.only and SIDES.keys().isdisjoint(options.sides):
        parser.error(f"the sides of {NAME} are {','.join(SIDES)}")


def measure_all(options: argparse.Namespace, results: Results, note: Note) -> None:
    """`results` also gets the saved samples of all sizes."""
    saved = SavedSamples(options.samples, {OURS.key: ours.identities(), FLINK.key: flink_side.identities()})
    wanted = [Query(name, options.events) for name in options.queries]

    if options.perf:
        runs = [(wanted[0], OURS.key)]
    else:
        runs = saved.missing(wanted, [key for key in SIDES if key in options.sides], options.rounds)
        for query, key, sample in saved.current():
            results.add(query, SIDES[key], sample)

    note(f"{NAME}: {len(runs)} runs to do on {options.events:,} events")
    if not runs:
        return

    with backlog.loaded(options.events) as loaded:
        for query, key in runs:
            side = SIDES[key]
            if results.failed(query, side):
                continue

            try:
                if side == OURS:
                    sample = run_ours(loaded, query.name, options.perf)
                else:
                    sample = run_flink(loaded, query.name, saved.of(query, key), note)
            except RUN_ERRORS as error:
                note(f"FAILED {query.name}, {side.title}: {error}")
                results.fail(query, side, str(error))
                continue

            note(f"{NAME}: {query.name}, {side.title}: {sample[usage.CPU]:.2f} CPU s, {sample[usage.MEMORY]:.0f} MiB, equals SQL")
            results.add(query, side, sample)
            if not options.perf:
                saved.add(query, key, sample)


def run_ours(loaded: Backlog, name: str, profile: pathlib.Path | None) -> usage.Sample:
    sample = ours.run(loaded, name, profile)
    check(loaded, name, comparison.AS_WRITTEN)
    return sample


def run_flink(loaded: Backlog, name: str, earlier: list[usage.Sample], note: Note) -> usage.Sample:
    """The first round finds the heap, and later rounds keep it."""

    def run(heap_gib: int) -> usage.Sample:
        note(f"{NAME}: {name}, {FLINK.title} with a heap of {heap_gib} GiB")
        sample = flink_side.run(loaded, name, heap_gib)
        check(loaded, name, comparison.FLINK_RANKS if name == "q19" else comparison.FLINK_KEYS)
        return sample

    if earlier:
        return run(int(earlier[0][usage.HEAP]))
    return heap.smallest_sufficient(heap.sizes_gib(measure.memory_gibibytes()), run)


def check(loaded: Backlog, name: str, reshaping: str) -> None:
    written = loaded.export(name, queries.is_updating(name))
    loaded.node.kill()

    with comparison.connect(loaded.events_folder / events.DATABASE, loaded.directory / "spill") as database:
        differences = comparison.differences(database, queries.reference_sql(name), written, reshaping)
    written.unlink()

    if differences:
        raise ClientError(f"the results differ from SQL: {'; '.join(differences)}")

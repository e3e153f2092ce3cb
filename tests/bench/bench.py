#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Benchmarks Millstream and Apache Kafka 4.4.0 on this machine, in one run: `cargo xtask bench`.

    bench.py [--rounds 3] [--only produce,consume,latency,start,slow-sync,validation,log] [--slow-sync MS] [--quick]
             [--json FILE] [--chart FILE] [--check]
    bench.py --only failover,controller-failover,replication [--sides replicated,fsync,kafka] [--kills 20]
    bench.py --only rest,search,transforms,windows [--baseline BINARY]
    bench.py --only transactions,exactly-once,pipelines,tls,spread [--quick]
    bench.py --only idle [--released BINARY]
    bench.py --only nexmark [--events 1000000] [--queries q4,q17] [--sides ours,flink] [--samples FILE] [--perf FILE]

Each broker gets a fresh directory, a warm-up, and the same clients and data. Results are medians over the rounds; see README.md.
The exit code is 0 unless a run or --check fails. The binary is $MILLSTREAM, or this checkout's release build.

The sections of the second form run three nodes per side. Each side runs all its rounds on the same nodes.
"""

import argparse
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time

from confluent_kafka import KafkaException, libversion

from tests.bench import (
    cells,
    clients,
    cluster_cells,
    cluster_report,
    clusters,
    exactly_once,
    idle_pipelines,
    measure,
    overview,
    pipelines,
    report,
    rest,
    search,
    sides,
    spread,
    tls,
    transactions,
    transforms,
    windows,
)
from tests.bench.nexmark import jvm
from tests.bench.nexmark import section as nexmark
from tests.bench.nexmark import summary as nexmark_summary
from tests.bench.one_node import running
from tests.harness import server as harness

# These sections start their own servers and make their own tables.
SEPARATE_SECTIONS = {
    "rest": rest, "search": search, "transforms": transforms, "windows": windows, "transactions": transactions,
    "exactly-once": exactly_once, "pipelines": pipelines, "tls": tls, "spread": spread, "idle": idle_pipelines,
}  # fmt: skip
DEFAULT_SECTIONS = (*cells.SECTIONS, *SEPARATE_SECTIONS, *cluster_cells.SECTIONS)
SECTIONS = (*DEFAULT_SECTIONS, nexmark.NAME)
SIDE_KEYS = (*cluster_cells.SIDE_KEYS, *nexmark.SIDES)
REACHED = pathlib.Path(__file__).with_name("reached.json")
SIDE_ERRORS = (clients.ClientError, harness.ServerError, KafkaException, OSError, subprocess.SubprocessError)


def measure_clients(options, results):
    """The sides take turns in each case, because a virtual machine's speed changes within minutes."""
    wanted, benches = cells.of_round(options.only, 0, 1), {}
    with contextlib.ExitStack() as stack:
        for side in dict.fromkeys(side for cell in wanted for side in cell.measured_on):
            note(f"warming up {side.title}")
            try:
                benches[side] = stack.enter_context(running(side, options, options.slow_sync))
                benches[side].warm_up()
            except SIDE_ERRORS as error:
                note(f"FAILED {side.title}: {error}")
                for cell in wanted:
                    results.fail(cell, side, str(error))
            os.sync()
        for turn in range(options.rounds):
            for cell in cells.of_round(options.only, turn, options.rounds):
                note(f"round {turn + 1} of {options.rounds}: {cell.section}, {report.name(cell)}")
                for side in rotated(cell.measured_on, turn):
                    if not results.failed(cell, side):
                        measure_cell(cell, side, benches[side], results)


def measure_on_new_node(cell, side, options, results):
    note(f"{cell.section}: {side.title}")
    try:
        with running(side, options, cells.SLOW_SYNC_MS if cell == cells.SlowSync() else options.slow_sync) as bench:
            measure_cell(cell, side, bench, results)
    except SIDE_ERRORS as error:
        note(f"FAILED {side.title}: {error}")
        results.fail(cell, side, str(error))


def measure_validation(side, options, turn, results):
    try:
        with running(side, options, options.slow_sync) as bench:
            bench.warm_up_codecs()
            for cell in rotated(cells.VALIDATION, turn * len(cells.VALIDATION) // options.rounds):
                measure_cell(cell, side, bench, results)
    except SIDE_ERRORS as error:
        note(f"FAILED {side.title}: {error}")
        for cell in cells.VALIDATION:
            results.fail(cell, side, str(error))


def measure_cluster(kind, side, options, results):
    note(f"{kind.section}: {side.title}")
    try:
        with clusters.running(side) as nodes:
            for cell, sample in kind.samples(nodes, side, options):
                add_cluster_sample(cell, side, sample, results)
    except SIDE_ERRORS as error:
        fail_cluster(kind, side, error, results)


def measure_replication(chosen, options, results):
    """The sides take turns within each round, because a virtual machine's speed changes within minutes."""
    try:
        with contextlib.ExitStack() as stack:
            started_nodes = {}
            for side in chosen:
                note(f"replication: warming up {side.title}")
                started_nodes[side] = stack.enter_context(clusters.running(side))
                cluster_cells.Replication.warm_up(started_nodes[side], side, options)
            for turn, cell in itertools.product(range(options.rounds), cluster_cells.REPLICATION):
                for side in rotated(chosen, turn):
                    add_cluster_sample(cell, side, cell.measure(started_nodes[side], options.scale), results)
                    os.sync()
    except SIDE_ERRORS as error:
        fail_cluster(cluster_cells.Replication, side, error, results)


def add_cluster_sample(cell, side, sample, results):
    note(f"  {side.title}: " + ", ".join(f"{metric} {round(value, 2)}" for metric, value in sample.items()))
    results.add(cell, side, sample)


def fail_cluster(kind, side, error, results):
    note("\n".join([f"FAILED {side.title}: {error}", *getattr(error, "__notes__", ())]))
    for cell in cluster_cells.CELLS:
        if isinstance(cell, kind):
            results.fail(cell, side, str(error))


def measure_separately(section, options, results):
    try:
        for cell, side, sample in section.samples(options):
            rate = f": {sample['records_per_second']:.0f} records/s" if "records_per_second" in sample else ""
            note(f"{cell.section}: {side.title}, {', '.join(cell.labels())}{rate}")
            results.add(cell, side, sample)
    except SIDE_ERRORS as error:
        note(f"FAILED {section.__name__}: {error}")
        for cell in section.CELLS:
            results.fail(cell, section.CURRENT, str(error))


def rotated(items, steps):
    first = steps % len(items)
    return (*items[first:], *items[:first])


def measure_cell(cell, side, bench, results):
    try:
        results.add(cell, side, cell.measure(bench))
    except SIDE_ERRORS as error:
        note(f"FAILED {side.title}, {cell}: {error}")
        results.fail(cell, side, str(error))


def measure_log(options, results):
    """The log without a broker."""
    with tempfile.TemporaryDirectory(prefix="millstream-bench-log-", dir=options.directory) as directory:
        command = [log_program(), "--json", "--directory", directory, *(["--quick"] if options.quick else [])]
        ended = subprocess.run(command, capture_output=True, text=True)
        for line in ended.stdout.splitlines():
            measured = json.loads(line)
            results.add(cells.Log(measured["name"]), sides.LOG, cells.of_log(measured))
        if ended.returncode != 0:
            note(f"FAILED {sides.LOG.title}: {ended.stderr}")
            results.fail(cells.Log("all"), sides.LOG, ended.stderr)
    os.sync()


def log_program():
    target = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", harness.ROOT / "target"))
    return target / "release" / "examples" / "log-bench"


def note(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def versions(options):
    if options.only == [cells.Log.section]:
        return {}
    ours = subprocess.run([harness.binary(), "--version"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    java = subprocess.run(["java", "-version"], check=True, stderr=subprocess.PIPE, text=True).stderr.splitlines()[0]
    found = {"millstream": ours, "kafka": "Apache Kafka 4.4.0", "java": java}
    if nexmark.NAME in options.only:
        found["flink"] = f"Apache Flink {jvm.VERSION}"
    if options.only == [nexmark.NAME]:
        del found["kafka"]
    if options.uses_tools:
        lock = (clients.LIBRDKAFKA / "Cargo.lock").read_text()
        crate = lock.split('name = "rdkafka-sys"\nversion = "', 1)[1].split('"', 1)[0]
        found["librdkafka"] = crate.split("+")[1]
    if {cells.Validation.section, cluster_cells.Failover.section, transactions.Commits.section} & set(options.only):
        found["python_librdkafka"] = libversion()[0]
    return found


def named_versions(versions):
    if not versions:
        return []
    used = []
    if "librdkafka" in versions:
        used.append(f"librdkafka {versions['librdkafka']}, Kafka 4.4.0's Java tools")
    if "python_librdkafka" in versions:
        used.append(f"confluent-kafka with librdkafka {versions['python_librdkafka']}")
    named_clients = f"; clients: {', '.join(used)}" if used else ""
    peers = " and ".join(versions[peer] for peer in ("kafka", "flink") if peer in versions)
    return [f"{versions['millstream']}; {peers} on {versions['java']}{named_clients}"]


def conditions(machine, versions, options):
    lines = [
        f"{machine['at']}: {machine['processor']}, {machine['cores']} cores, {machine['memory_gib']} GiB, "
        f"Linux {machine['kernel']}; {machine['file_system']}, 4 KiB + fdatasync {machine['sync_ms']} ms; "
        f"load average at the start {machine['load_average']}",
        *named_versions(versions),
        f"median of {options.rounds} round{'s' if options.rounds > 1 else ''}"
        + (f"; one round of {', '.join(options.once)}" if options.once else "")
        + ("; QUICK: volumes too small for figures" if options.quick else ""),
    ]
    if options.slow_sync:
        lines.append(f"each sync of a server takes {options.slow_sync:g} ms more than the disk does")
    if machine["load_average"] > measure.LOAD_AVERAGE_QUIET_MAX:
        lines.append("WARNING: the machine was busy before the run began; wall times and latencies mean little")
    return lines


def noise(results):
    others = results.other_cores()
    if not others:
        return []
    median = statistics.median(others)
    spread = f"median {median:.2f}, at most {max(others):.2f}"
    lines = [f"cores used by anything else, the kernel's write-back included: {spread}"]
    if median > measure.OTHER_CORES_QUIET_MAX:
        lines.append("WARNING: other programs ran meanwhile; of these figures only CPU seconds say something, roughly")
    return lines


def as_json(machine, versions, options, results, verdicts, seconds):
    samples = [
        {"section": cell.section, **dataclasses.asdict(cell), "side": side, "rounds": found}
        for (cell, side), found in results.samples.items()
    ]
    failures = [
        {"section": cell.section, **dataclasses.asdict(cell), "side": side, "reason": reason}
        for cell, side, reason in results.failures
    ]
    return {
        "machine": machine,
        "versions": versions,
        "rounds": options.rounds,
        "quick": options.quick,
        "slow_sync_ms": options.slow_sync,
        "seconds": round(seconds),
        "samples": samples,
        "failures": failures,
        "verdicts": [dataclasses.asdict(verdict) for verdict in verdicts],
    }


def arguments():
    parser = argparse.ArgumentParser(prog="cargo xtask bench", description=__doc__.split("\n", 1)[0])
    parser.add_argument("--rounds", type=int, help="default 3; 1 with --quick")
    parser.add_argument("--only", default=",".join(DEFAULT_SECTIONS), help="sections, separated by commas")
    parser.add_argument("--once", nargs="+", default=[], choices=SEPARATE_SECTIONS, metavar="SECTION", help="one round only: %(choices)s")
    keys = ",".join(SIDE_KEYS)
    parser.add_argument("--sides", default=keys, help=f"sides of the three-node sections and of nexmark (default: {keys})")
    parser.add_argument("--kills", type=int, help="rounds of the failover section: default 20; 2 with --quick")
    warm_up = "for the replication section (default: %(default)s)"
    seconds = cluster_cells.KAFKA_WARM_UP_SECONDS
    parser.add_argument("--kafka-warm-up", type=int, default=seconds, metavar="SECONDS", help=warm_up)
    slow = "each sync takes so much longer, on all sides: produce, consume, latency, start"
    parser.add_argument("--slow-sync", type=float, default=0, metavar="MS", help=slow)
    parser.add_argument("--baseline", metavar="BINARY", help="a build of commit 9e7f7139, for the targets of rest and transforms")
    parser.add_argument("--released", metavar="BINARY", help="a build of release 0.3.0 (dc525fe), for the target of idle")
    parser.add_argument("--quick", action="store_true", help="a tenth of the data, one round: to try the program")
    parser.add_argument("--json", type=pathlib.Path, metavar="FILE", help="every sample, as JSON")
    parser.add_argument("--chart", type=pathlib.Path, metavar="FILE", help="the main results, as SVG")
    parser.add_argument("--check", action="store_true", help=f"fail if a figure misses its bound, and is worse than in {REACHED.name}")
    parser.add_argument("--save-reached", action="store_true", help=f"write the missed targets of this run to {REACHED.name}")
    parser.add_argument("--directory", help="where the brokers' data goes (default: the system's temporary folder)")
    nexmark.add_arguments(parser)
    options = parser.parse_args()
    options.only = options.only.split(",")
    options.uses_tools = not cells.TOOL_SECTIONS.isdisjoint(options.only)
    options.rounds = options.rounds or (1 if options.quick else 3)
    options.directory = options.directory or tempfile.gettempdir()
    options.scale = cells.Scale(options.quick, options.slow_sync > 0)
    unknown = [section for section in options.only if section not in SECTIONS]
    if unknown or options.rounds < 1:
        parser.error(f"sections are {', '.join(SECTIONS)}; rounds are at least 1")
    if options.save_reached and (options.quick or options.check):
        parser.error("--save-reached cannot be combined with --quick or --check")
    options.sides = options.sides.split(",")
    options.kills = options.kills or (2 if options.quick else cluster_cells.FAILOVER_ROUNDS)
    if not set(options.sides) <= set(SIDE_KEYS) or options.kills < 1:
        parser.error(f"sides are {keys}; kills are at least 1")
    nexmark.check_arguments(parser, options)
    return options


def set_up(options):
    """The clients, Kafka, and the release build of what is checked out, unless $MILLSTREAM names another."""
    if cells.Log.section in options.only:
        build = ["cargo", "build", "--release", "--package", "storage", "--example", "log-bench"]
        subprocess.run(build, check=True, cwd=harness.ROOT)
    if options.only == [cells.Log.section]:
        return
    if options.only != [nexmark.NAME]:
        subprocess.run([clients.TESTS / "setup", "packages", "kafka"], check=True)
    if nexmark.NAME in options.only and nexmark_summary.FLINK.key in options.sides:
        subprocess.run([clients.TESTS / "setup", "flink"], check=True)
    if "MILLSTREAM" not in os.environ:
        build = ["cargo", "build", "--release", "--package", "millstream"]
        subprocess.run(build, check=True, cwd=harness.ROOT)
    if not harness.binary().exists():
        raise SystemExit(f"there is no {harness.binary()}")
    if {"transforms", "windows", "exactly-once"} & set(options.only) and "PLUGINS_FOLDER" not in os.environ:
        subprocess.run(["cargo", "xtask", "plugins"], check=True, cwd=harness.ROOT)
    if options.uses_tools:
        subprocess.run([clients.TESTS / "setup", "librdkafka"], check=True)
        sides.build_floor()


def measure_all(separate_sections, options, results):
    measure_clients(options, results)
    for turn in range(options.rounds):
        for cell in (cells.Start(), cells.SlowSync()):
            for side in rotated(cell.measured_on, turn) if cell.section in options.only else ():
                measure_on_new_node(cell, side, options, results)
        for side in rotated(cells.Validation.measured_on, turn) if cells.Validation.section in options.only else ():
            note(f"round {turn + 1} of {options.rounds}: validation, {side.title}")
            measure_validation(side, options, turn, results)
        if cells.Log.section in options.only:
            note(f"round {turn + 1} of {options.rounds}: {sides.LOG.title}")
            measure_log(options, results)
    for section in separate_sections:
        is_once = section in map(SEPARATE_SECTIONS.get, options.once)
        measure_separately(section, argparse.Namespace(**vars(options) | {"rounds": 1}) if is_once else options, results)
    for section, kind in cluster_cells.SECTIONS.items():
        chosen = [side for side in kind.measured_on if section in options.only and side.key in options.sides]
        if chosen and kind is cluster_cells.Replication:
            measure_replication(chosen, options, results)
        else:
            for side in chosen:
                measure_cluster(kind, side, options, results)
    if nexmark.NAME in options.only:
        nexmark.measure_all(options, results, note)


def write_report(separate_sections, machine, named, options, results, seconds):
    """Prints the tables, writes the files and returns the verdicts."""
    if nexmark.NAME in options.only:
        separate_sections = [*separate_sections, nexmark_summary]
    verdicts = report.verdicts(results, options.only) + cluster_report.verdicts(results, options.only)
    verdicts += report.default_verdicts(results, options.only)
    verdicts += [it for section in separate_sections if hasattr(section, "verdicts") for it in section.verdicts(results)]
    lines = [*conditions(machine, named, options), *noise(results), *report.tables(results, options.only)]
    lines += [line for section in separate_sections for line in section.tables(results)]
    lines += [*cluster_report.tables(results, options.only), "", *overview.markdown(results), ""]
    lines += [line for verdict in verdicts for line in verdict.lines()]
    lines.append(f"{len(results.failures)} failed to run; {seconds / 60:.1f} minutes")
    print("\n".join(lines))
    if options.json:
        written = as_json(machine, named, options, results, verdicts, seconds)
        options.json.write_text(json.dumps(written, indent=1) + "\n")
    if options.chart:
        options.chart.write_text(overview.chart(results))
    return verdicts


def main():
    options = arguments()
    set_up(options)
    tempfile.tempdir = os.path.abspath(options.directory)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    begin = time.monotonic()
    machine, named, results = measure.machine(options.directory), versions(options), report.Results()
    separate_sections = [section for name, section in SEPARATE_SECTIONS.items() if name in options.only]
    try:
        measure_all(separate_sections, options, results)
    except BaseException:
        print("INCOMPLETE: the run was cut short, so some figures have fewer rounds")
        raise
    finally:
        # A run that is cut short still reports the hours that it has measured.
        verdicts = write_report(separate_sections, machine, named, options, results, time.monotonic() - begin)
    reached = json.loads(REACHED.read_text())
    worse = [it for it in verdicts if options.check and not it.holds(reached)]
    for verdict in worse:
        print(f"FAILED {verdict.text}")
    if options.save_reached:
        REACHED.write_text(json.dumps(report.known_misses(reached, verdicts), indent=1, ensure_ascii=False, sort_keys=True) + "\n")
    return 1 if results.failures or worse else 0


if __name__ == "__main__":
    sys.exit(main())

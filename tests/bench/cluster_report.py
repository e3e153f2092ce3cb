"""Formats the results of the three-node benchmarks and checks their targets."""

import statistics

from tests.bench import sides
from tests.bench.cluster_cells import REPLICATION, REPLICATION_LEADERS, ControllerFailover, Failover, Replication
from tests.bench.report import MISSING, Group, name, number, ratio_text, table, verdict

STALL_MEDIAN_SECONDS_MAX = 3
STALL_WORST_RATIO_MAX = 0.35
CREATED_SECONDS_MAX = 3
THROUGHPUT_RATIO_MIN = 1.5
# By the size of a batch in KiB.
CPU_RATIO_MAX = {128: 0.25, 16: 0.35}
COMPILER_SHARE_WARM_MAX = 0.15
VICTIMS = {"any leader": (True, False), "the active controller": (True,), "another node": (False,)}


def rounds(results, cell, side):
    """None of them if one failed."""
    return [] if results.failed(cell, side) else results.samples.get((cell, side.key), [])


def stalls(results, side, victims="any leader"):
    return [it["stall_seconds"] for it in rounds(results, Failover(), side) if it["was_controller"] in VICTIMS[victims]]


def stall_ratio(results, statistic, victims="any leader"):
    ours, kafkas = (stalls(results, side, victims) for side in (sides.FSYNC, sides.KAFKA))
    return statistic(ours) / statistic(kafkas) if ours and kafkas else None


def controller_figures(results, metric):
    return [it[metric] for it in rounds(results, ControllerFailover(), sides.FSYNC)]


def spread(values):
    return [str(len(values)), number(statistics.median(values)), number(max(values))] if values else [MISSING] * 3


def failover_table(results):
    groups = [Group(side.title, ["kills", "median", "worst"]) for side in Failover.measured_on]
    lines = []
    for victims in VICTIMS:
        figures = [text for side in Failover.measured_on for text in spread(stalls(results, side, victims))]
        ratios = [ratio_text(stall_ratio(results, statistic, victims)) for statistic in (statistics.median, max)]
        lines.append([victims, *figures, *ratios])
    return table(1, [*groups, Group("fsync to Kafka's", ["median", "worst"])], lines)


def controller_table(results):
    rows = {"created_seconds": "a topic is created", "listed_seconds": "the broker lists it"}
    lines = [[label, *spread(controller_figures(results, metric))] for metric, label in rows.items()]
    return table(1, [Group(sides.FSYNC.title, ["kills", "median", "worst"])], lines)


def replication_table(results):
    metrics = ("mib_per_second", "cpu_seconds_per_gib", "client_cores")
    ours = [side for side in Replication.measured_on if side.ours]
    groups = [Group(side.title, ["MiB/s", "s/GiB", "client cores"]) for side in Replication.measured_on]
    groups += [Group(title, [side.key for side in ours]) for title in ("MiB/s to Kafka's", "CPU to Kafka's")]
    lines = []
    for row in REPLICATION:
        figures = [results.text(row, side, metric) for side in Replication.measured_on for metric in metrics]
        ratios = [ratio_text(results.ratio(row, side, metric, sides.KAFKA)) for metric in metrics[:2] for side in ours]
        lines.append([*row.labels(), *figures, *ratios])
    return table(2, groups, lines)


def compiler_notes(results):
    for row in REPLICATION:
        if (share := results.median(row, sides.KAFKA, "compiler_share")) is not None:
            yield f"  {name(row)}: Kafka's JIT compilers used {share:.0%} of its CPU time, which s/GiB excludes"
            if share > COMPILER_SHARE_WARM_MAX:
                yield "  WARNING: Kafka was still warming up, so the ratios favour Millstream; raise --kafka-warm-up"


def tables(results, sections):
    lines = []
    if Failover.section in sections:
        lines += [
            "",
            "Failover, s: longest gap between acknowledgements after kill -9 of the leader; librdkafka, acks=all",
        ]
        lines += failover_table(results)
    if ControllerFailover.section in sections:
        partitions = results.text(ControllerFailover(), sides.FSYNC, "partitions")
        lines += ["", f"Controller failover, s from kill -9; partitions with 3 replicas each: {partitions}"]
        lines += controller_table(results)
    if Replication.section in sections:
        shape = f"{len(REPLICATION_LEADERS)} partitions, 3 replicas, acks=all"
        lines += ["", f"Replication: throughput and CPU of all three nodes per GiB of values; {shape}"]
        lines += [*replication_table(results), *compiler_notes(results)]
    return lines


def verdicts(results, sections):
    found = []
    if Failover.section in sections:
        median = results.median(Failover(), sides.FSYNC, "stall_seconds")
        found.append(verdict("median stall", median, "under", STALL_MEDIAN_SECONDS_MAX, " s"))
        found.append(
            verdict("worst stall to Kafka's", stall_ratio(results, max), "at most", STALL_WORST_RATIO_MAX, "×")
        )
    if ControllerFailover.section in sections:
        worst = max(controller_figures(results, "created_seconds"), default=None)
        found.append(verdict("worst time until a topic is created", worst, "under", CREATED_SECONDS_MAX, " s"))
    for row in REPLICATION if Replication.section in sections else ():
        rate = results.ratio(row, sides.REPLICATED, "mib_per_second", sides.KAFKA)
        cpu = results.ratio(row, sides.REPLICATED, "cpu_seconds_per_gib", sides.KAFKA)
        found.append(
            verdict(f"replicated throughput to Kafka's, {name(row)}", rate, "at least", THROUGHPUT_RATIO_MIN, "×")
        )
        found.append(verdict(f"replicated CPU to Kafka's, {name(row)}", cpu, "at most", CPU_RATIO_MAX[row.batch_kib], "×"))
    return found

"""Tests the report's calculations and the parsers of client output: `tests/python tests/bench/checks.py`.

They need no broker, no client and no Flink.
"""

import io
import pathlib
import tempfile
import unittest
from xml.etree import ElementTree

import duckdb

from tests.bench import (
    cells,
    clients,
    cluster_cells,
    cluster_report,
    exactly_once,
    overview,
    report,
    rest,
    sides,
    transactions,
    windows,
)
from tests.bench.nexmark import comparison, heap, queries, summary, usage
from tests.bench.nexmark.queries import Query
from tests.bench.nexmark.saved import SavedSamples

FSYNC, REPLICATED, KAFKA_FSYNC, KAFKA = sides.SIDES
DELIVERED = (
    "% 1000 messages produced (100000 bytes), {} delivered (offset 999, {} failed) in 12ms: 83333 msgs/s and 8.33 MB/s,"
    " 0 produce failures\n"
)
JAVA_PRODUCED = (
    "500 records sent, 900.0 records/sec (0.09 MB/sec), 1.0 ms avg latency, 9.0 ms max latency.\n"
    "1000 records sent, 1234.5 records/sec (0.12 MB/sec), 1.0 ms avg latency, 9.0 ms max latency, 1 ms 50th, "
    "2 ms 95th, 3 ms 99th, 4 ms 99.9th.\n"
)
JAVA_CONSUMED = "2026-01-01 00:00:00:0, 2026-01-01 00:00:01:0, 0.0954, 0.0954, 1000, 1000.0, 10, 990, 0.0963, 1010.1\n"
LATENCY = "rate=10 sent=10 size=100 acks=all linger=0 received=20 p50=1.500 p90=2.000 p99=3.250 p99.9=4.000 ms\n"


def throughput(cpu_seconds_per_million):
    load = clients.Load("", cpu_seconds_per_million, 0.0, 1.0, 0.0)
    return cells.throughput(load, 1e6, 1_000_000, 1024)


def produced(ours, kafkas, floors=0.8):
    """Results in which each produce cell costs that much."""
    results = report.Results()
    costs = {"millstream": ours, "kafka": kafkas, "floor": floors}
    for cell in cells.PRODUCE:
        for side in cell.measured_on:
            results.add(cell, side, throughput(costs[side.kind]))
    return results


def consumed(ours, kafkas, floors):
    results = report.Results()
    costs = {"millstream": ours, "kafka": kafkas, "floor": floors}
    for cell in cells.CONSUME:
        for side in cell.measured_on:
            results.add(cell, side, throughput(costs[side.kind]))
    return results


class Readers(unittest.TestCase):
    def test_each_reader_finds_the_rate(self):
        self.assertEqual(83333, clients.librdkafka_produced(DELIVERED.format(1000, 0), 1000))
        self.assertEqual(1234.5, clients.java_produced(JAVA_PRODUCED, 1000))
        self.assertEqual(1010.1, clients.java_consumed(JAVA_CONSUMED, 1000))
        self.assertEqual((1.5, 3.25, 10), clients.latencies(LATENCY, 10, 2))

    def test_a_client_that_left_records_out_is_an_error(self):
        for output in (DELIVERED.format(999, 1), DELIVERED.format(999, 0), ""):
            with self.assertRaises(clients.ClientError):
                clients.librdkafka_produced(output, 1000)
        with self.assertRaises(clients.ClientError):
            clients.java_produced(JAVA_PRODUCED, 1001)
        with self.assertRaises(clients.ClientError):
            clients.java_consumed(JAVA_CONSUMED, 1001)
        with self.assertRaises(clients.ClientError):
            clients.latencies(LATENCY, 10, 3)


    def test_only_librdkafkas_producer_may_miscount_what_it_sent(self):
        produce = clients.librdkafka_produce("host:1", "t", 100, 1000, "all", None)
        consume = clients.librdkafka_consume("host:1", "t", 1000)
        codes = [clients.accepted_codes([str(word) for word in command]) for command in (produce, consume)]
        self.assertEqual([(0, 1), (0,)], codes)


class Figures(unittest.TestCase):
    def test_cpu_is_told_per_million_records_and_per_gibibyte_of_values(self):
        sample = cells.throughput(clients.Load("", 3.0, 0.0, 1.0, 0.0), 2048, 2**20, 512)
        self.assertEqual(1.0, sample["mib_per_second"])
        self.assertEqual(6.0, sample["cpu_seconds_per_gib"])
        self.assertAlmostEqual(2.861, sample["cpu_seconds_per_million"], 3)

    def test_a_figure_is_the_median_of_the_rounds(self):
        results, cell = report.Results(), cells.PRODUCE[0]
        for seconds in (9.0, 1.0, 2.0):
            results.add(cell, FSYNC, throughput(seconds))
        self.assertEqual(2.0, results.median(cell, FSYNC, "cpu_seconds_per_million"))

    def test_a_cell_that_failed_in_one_round_shows_no_figure(self):
        results, cell = produced(1.0, 2.0), cells.PRODUCE[0]
        results.fail(cell, KAFKA, "ended")
        self.assertEqual("failed", results.text(cell, KAFKA, "mib_per_second"))
        self.assertIsNone(results.ratio(cell, FSYNC, "cpu_seconds_per_million"))

    def test_ours_is_set_against_the_kafka_that_promises_the_same(self):
        results = produced(1.0, 4.0)
        for cell in cells.PRODUCE:
            results.samples[cell, KAFKA_FSYNC.key] = [throughput(10.0)]
            durable = 0.1 if cell.acks == "all" else 0.25
            self.assertEqual(durable, results.ratio(cell, FSYNC, "cpu_seconds_per_million"), cell)
            self.assertEqual(0.25, results.ratio(cell, REPLICATED, "cpu_seconds_per_million"), cell)
            self.assertEqual(0.25, results.ratio(cell, FSYNC, "cpu_seconds_per_million", KAFKA), cell)
        self.assertEqual(KAFKA_FSYNC, report.counterpart(cells.LATENCY[0], FSYNC))
        self.assertEqual(KAFKA, report.counterpart(cells.CONSUME[0], FSYNC))

    def test_ours_is_set_against_the_floor_that_waits_for_the_disk_as_it_does(self):
        results = produced(1.0, 4.0)
        for cell in cells.PRODUCE:
            results.samples[cell, sides.FLOOR_FSYNC.key] = [throughput(0.5)]
            results.samples[cell, sides.FLOOR.key] = [throughput(0.8)]
        texts = {row: line for row, line in zip(cells.PRODUCE, report.throughput_table(results, cells.PRODUCE)[2:])}
        for cell, line in texts.items():
            durable, memory = ("2.00×" if cell.acks == "all" else "1.25×"), "1.25×"
            ratios = line.split(" | ")[-2]
            self.assertEqual([durable, memory], ratios.split(), cell)
        self.assertNotIn(sides.FLOOR, cells.Consume(cells.JAVA, 100).measured_on)
        self.assertIn(sides.FLOOR, cells.Consume(cells.LIBRDKAFKA, 100).measured_on)

    def test_a_sender_that_fell_behind_is_told(self):
        results, cell = report.Results(), cells.LATENCY[0]
        results.add(cell, KAFKA, {"sent_per_second": cell.rate * 0.9})
        self.assertEqual([(cell, KAFKA.key)], results.senders_behind())

    def test_every_round_measures_every_cell_once(self):
        first, second = (cells.of_round(cells.SECTIONS, turn, 3) for turn in (0, 1))
        self.assertNotEqual(first, second)
        self.assertEqual({*cells.PRODUCE, *cells.CONSUME, cells.CONSUME_FROM_DISK, *cells.LATENCY}, set(first))
        self.assertEqual(sorted(map(repr, first)), sorted(map(repr, second)))


class Verdicts(unittest.TestCase):
    def verdicts(self, results, section):
        return report.verdicts(results, [section])

    def test_a_cell_meets_its_bound_by_either_measure(self):
        for ours, kafkas, floors, met_by in (
            (1.0, 5.0, 0.5, "Kafka"), (1.0, 4.9, 0.77, "floor"), (1.0, 9.0, 0.9, "Kafka+floor"), (1.0, 2.5, 0.76, "NOT")
        ):  # fmt: skip
            results = produced(ours, kafkas, floors)
            cell = cells.Produce(cells.LIBRDKAFKA, 100, "1", 128)
            self.assertEqual(met_by, report.met_by(results, cell, REPLICATED), (ours, kafkas, floors))
            self.assertEqual(met_by != "NOT", self.verdicts(results, "produce")[1].met, (ours, kafkas, floors))

    def test_our_defaults_are_compared_with_a_kafka_that_does_not_sync(self):
        results, cell = produced(1.0, 2.0), cells.Produce(cells.JAVA, 100, "all", 128)
        results.samples[cell, KAFKA.key] = [throughput(1.9) | {"mib_per_second": 1000}]
        missed = [it.text for it in report.default_verdicts(results, ["produce"]) if not it.met]
        self.assertEqual(["0.526× (at most 0.5×)", "0.977× (at least 1×)"], [it.split(": ")[1] for it in missed])

    def test_the_windowed_count_is_compared_with_kafka_streams_without_its_broker(self):
        results, cell = report.Results(), windows.Count(windows.MANY_KEYS, "interval")
        results.add(cell, windows.STREAMS, {"cpu_seconds_per_million": 200, windows.APPLICATION_CPU: 100})
        results.add(cell, windows.CURRENT, {"cpu_seconds_per_million": 9})
        self.assertEqual([False], [verdict.met for verdict in windows.verdicts(results)])

    def test_consuming_may_cost_half_of_kafkas_or_what_its_floor_allows(self):
        by_kafka, by_floor = consumed(0.5, 1.0, 0.1), consumed(0.9, 1.0, 0.7)
        self.assertTrue(all(verdict.met for verdict in self.verdicts(by_kafka, "consume")))
        # The Java consumer has no floor, so Kafka's is its only measure.
        self.assertEqual(
            [
                "fetch CPU, fsync: worst cell 0.90× Kafka's (bound 0.5×): Java, 100 B; 2 of 4 cells: NOT met",
                "  not met: Java, 100 B: 0.90× Kafka's (bound 0.5×)",
                "  not met: Java, 1 KiB: 0.90× Kafka's (bound 0.5×)",
            ],
            self.verdicts(by_floor, "consume")[0].lines(),
        )

    def test_the_worst_cell_is_told_by_the_kinder_of_its_measures(self):
        results = produced(1.0, 10.0)
        self.assertTrue(all(verdict.met for verdict in self.verdicts(results, "produce")))
        worst, met = cells.PRODUCE[3], cells.PRODUCE[5]
        results.samples[worst, FSYNC.key] = [throughput(2.2)]
        # Of its bound, this one uses more by Kafka's CPU than the worst does, but less by the floor's.
        results.samples[met, FSYNC.key] = [throughput(6.0)]
        results.samples[met, sides.FLOOR.key] = [throughput(5.0)]
        fsync, replicated = self.verdicts(results, "produce")
        self.assertEqual(
            [
                "produce CPU, fsync: worst cell 0.22× Kafka's (bound 0.2×): librdkafka, 100 B, acks=all, 16 KiB; "
                "1 of 16 cells: NOT met",
                "  not met: librdkafka, 100 B, acks=all, 16 KiB: 0.22× Kafka's (bound 0.2×), "
                "2.75× the floor's (bound 1.3×)",
            ],
            fsync.lines(),
        )
        self.assertTrue(replicated.met)

    def test_a_bound_with_a_missing_cell_is_not_met(self):
        for lacking in (KAFKA, sides.FLOOR):
            results = produced(1.0, 10.0)
            del results.samples[cells.PRODUCE[5], lacking.key]
            self.assertEqual([False, False], [verdict.met for verdict in self.verdicts(results, "produce")])
        self.assertFalse(any(verdict.met for verdict in report.verdicts(report.Results(), cells.SECTIONS)))

    def test_the_check_accepts_a_miss_only_near_what_was_reached(self):
        def holds(ratio, reached, **bound):
            return report.ratio_verdict("work", ratio, **bound).holds(reached)

        self.assertEqual([True, False], [holds(ratio, {}, most=5) for ratio in (5, 5.1)])
        self.assertEqual([True, False, False], [holds(ratio, {"work": 2}, most=5) for ratio in (11.9, 12.1, None)])
        self.assertEqual([True, False], [holds(ratio, {"work": 2}, least=12) for ratio in (5.1, 4.9)])

    def test_a_target_that_was_met_may_not_be_missed_again(self):
        run = [report.ratio_verdict("met", 4.9, most=5), report.ratio_verdict("missed", 6, most=5)]
        reached = report.known_misses({"met": 1.5, "missed": 2, "not run": 3}, run)
        self.assertEqual({"missed": 1.2, "not run": 3}, reached)
        self.assertFalse(report.ratio_verdict("met", 5.1, most=5).holds(reached))

    def test_a_known_miss_does_not_hide_a_new_one_in_another_cell(self):
        results = produced(1.0, 10.0)
        results.samples[cells.PRODUCE[0], FSYNC.key] = [throughput(4.0)]
        known = self.verdicts(results, "produce")[0]
        self.assertEqual((False, True), (known.met, known.holds(known.shares)))
        results.samples[cells.PRODUCE[1], FSYNC.key] = [throughput(2.1)]
        self.assertFalse(self.verdicts(results, "produce")[0].holds(known.shares))

    def test_start_and_memory_have_to_stay_below_their_bounds(self):
        results = report.Results()
        results.add(cells.Start(), FSYNC, {"ready_http_ms": 149.0, "resident_mib": 50.0})
        results.add(cells.Start(), REPLICATED, {"ready_http_ms": 150.0, "resident_mib": 49.0})
        self.assertEqual([True, False, False, True], [verdict.met for verdict in report.verdicts(results, ["start"])])


class Tables(unittest.TestCase):
    def test_both_validation_modes_are_compared_with_kafka(self):
        results = report.Results()
        for side, seconds in zip(cells.Validation.measured_on, (2.0, 1.0, 4.0)):
            results.add(cells.VALIDATION[0], side, {**throughput(seconds), "compression_ratio": 3.0})
        self.assertEqual(["0.50×", "0.25×"], report.validation_table(results)[2].split()[-2:])

    def test_every_cell_is_shown_under_its_mode(self):
        lines = report.tables(produced(1.0, 4.0), cells.SECTIONS)
        text = "\n".join(lines)
        for cell in (*cells.PRODUCE, *cells.CONSUME, *cells.LATENCY):
            self.assertTrue(any(all(label in line for label in cell.labels()) for line in lines), cell)
        for side in sides.SIDES:
            further_tables = sum(side in cell.measured_on for cell in (cells.SlowSync, cells.Validation))
            self.assertEqual(4 + further_tables, text.count(side.title))
        self.assertEqual(3 * len(cells.PRODUCE), text.count("0.25×"))

    def test_a_log_bench_without_bytes_shows_only_its_calls(self):
        results = report.Results()
        lines = (
            {"name": "append-16k", "bytes": 2**30, "calls": 1024, "wall_seconds": 2.0, "cpu_seconds": 0.5},
            {"name": "open", "bytes": 0, "calls": 1000, "wall_seconds": 2.0, "cpu_seconds": 0.5},
        )
        for line in lines:
            results.add(cells.Log(line["name"]), sides.LOG, cells.of_log(line))
        rows = [line.split() for line in report.log_table(results)[2:]]
        self.assertEqual(["append-16k", "|", "512", "0.50", "512", "488"], rows[0])
        self.assertEqual(["open", "|", "–", "–", "500", "500"], rows[1])

    def test_slow_syncs_are_set_beside_kafkas_with_the_same(self):
        results, cell = report.Results(), cells.SlowSync()
        figures = {"p50_ms": 1.0, "threads": 20, "broker_cores": 0.5}
        for side, rate, p99, cpu in ((FSYNC, 9000.0, 30.0, 2.0), (KAFKA_FSYNC, 900.0, 600.0, 20.0)):
            sample = {**figures, "records_per_second": rate, "p99_ms": p99, "cpu_seconds_per_million": cpu}
            results.add(cell, side, sample)
        line = report.slow_sync_table(results)[-1]
        self.assertEqual(["10.00×", "0.05×", "0.10×"], line.split()[-3:])

    def test_the_overview_shows_only_what_was_measured(self):
        results, cell = report.Results(), overview.ROWS[0].cell
        self.assertEqual([], overview.markdown(results))
        for side, cpu in ((FSYNC, 1.234), (KAFKA_FSYNC, 8), (KAFKA, 4)):
            results.add(cell, side, {"mib_per_second": 1_234_567, "cpu_seconds_per_gib": cpu})
        (row,) = overview.markdown(results)[2:]
        self.assertEqual(["1,230,000 (1.23)", "1,230,000 (8)", "–", "1,230,000 (4) |"], row.split(" | ")[2:])
        drawn = [it.text or it.get("width") for it in ElementTree.fromstring(overview.chart(results))]
        self.assertEqual(["68", "0.31×", "440", "2.00×", "220", "1.00×"], drawn[-6:])

    def test_each_row_of_the_overview_has_a_column_with_the_durability_of_kafkas_defaults(self):
        for row in overview.ROWS:
            ours = row.sides[list(overview.COLUMNS).index(REPLICATED)]
            self.assertEqual(REPLICATED.settings, ours.settings, row.title)
            self.assertIn(ours, getattr(row.cell, "measured_on", [ours]), row.title)

    def test_columns_stand_below_each_other(self):
        lines = report.throughput_table(produced(1.0, 4.0), cells.PRODUCE)
        bars = [[index for index, letter in enumerate(line) if letter == "|"] for line in lines]
        self.assertEqual([bars[0]] * len(bars), bars)


class ThreeNodes(unittest.TestCase):
    def met(self, results, *sections):
        return [verdict.met for verdict in cluster_report.verdicts(results, sections)]

    def test_one_long_stall_misses_the_target_for_the_worst(self):
        results, cell = report.Results(), cluster_cells.Failover()
        for side, seconds in ((FSYNC, 1), (FSYNC, 1), (KAFKA, 9), (KAFKA, 10)):
            results.add(cell, side, {"stall_seconds": seconds, "was_controller": False})
        self.assertEqual([True, True], self.met(results, cell.section))
        results.add(cell, FSYNC, {"stall_seconds": 4, "was_controller": True})
        self.assertEqual([True, False], self.met(results, cell.section))
        worst_ratios = [line.split()[-1] for line in cluster_report.failover_table(results)[2:]]
        self.assertEqual(["0.40×", "–", "0.10×"], worst_ratios)

    def test_replication_needs_more_throughput_and_less_cpu(self):
        results = report.Results()
        for cell, rate, cpu in zip(cluster_cells.REPLICATION, (150, 149), (26, 35)):
            results.add(cell, REPLICATED, {"mib_per_second": rate, "cpu_seconds_per_gib": cpu})
            results.add(cell, KAFKA, {"mib_per_second": 100, "cpu_seconds_per_gib": 100})
        self.assertEqual([True, False, False, True], self.met(results, "replication"))

    def test_a_missing_or_failed_side_meets_no_target(self):
        results, cell = report.Results(), cluster_cells.ControllerFailover()
        results.add(cell, FSYNC, {"created_seconds": 1})
        self.assertEqual([True], self.met(results, cell.section))
        results.fail(cell, FSYNC, "timed out")
        self.assertFalse(any(self.met(results, *cluster_cells.SECTIONS)))


class RestBaseline(unittest.TestCase):
    def test_the_native_api_must_keep_the_baselines_rate_with_less_cpu(self):
        results = report.Results()
        for cell, rate in zip(rest.BASELINE_CELLS, (96, 94)):
            results.add(cell, rest.CURRENT, {"records_per_second": rate, "cpu_seconds_per_million": 61})
        self.assertEqual([], list(rest.verdicts(results)))
        for cell in rest.BASELINE_CELLS:
            results.add(cell, rest.BASELINE, {"records_per_second": 100, "cpu_seconds_per_million": 100})
        self.assertEqual([True, False, False], [verdict.met for verdict in rest.verdicts(results)])


class Transactions(unittest.TestCase):
    def test_each_side_is_compared_with_the_kafka_of_its_durability(self):
        results, cell = report.Results(), transactions.CELLS[0]
        self.assertEqual([], list(transactions.verdicts(results)))
        for side, rate, cpu in ((FSYNC, 200, 31), (KAFKA_FSYNC, 100, 100), (REPLICATED, 399, 15), (KAFKA, 200, 50)):
            results.add(cell, side, {"transactions_per_second": rate, "cpu_microseconds": cpu})
        self.assertEqual([True, False, False, True], [verdict.met for verdict in transactions.verdicts(results)])

    def test_exactly_once_is_compared_with_at_least_once_and_with_kafka_streams(self):
        results = report.Results()
        self.assertEqual([], list(exactly_once.verdicts(results)))
        for emit, guarantee, side, cpu in (
            ("final", windows.AT_LEAST_ONCE, windows.CURRENT, 100),
            ("final", windows.EXACTLY_ONCE, windows.CURRENT, 121),
            ("interval", windows.AT_LEAST_ONCE, windows.CURRENT, 140),
            ("interval", windows.EXACTLY_ONCE, windows.CURRENT, 151),
            ("interval", windows.EXACTLY_ONCE, windows.STREAMS, 1000),
        ):
            results.add(exactly_once.Count(windows.FEW_KEYS, emit, guarantee), side, {exactly_once.CPU: cpu})
        self.assertEqual([False, True, True, False], [verdict.met for verdict in exactly_once.verdicts(results)])


class NexmarkResuming(unittest.TestCase):
    QUERY = Query("q0", 1000)
    SIDES = ["ours", "flink"]

    def setUp(self) -> None:
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "samples.jsonl"

    def saved(self, build: str) -> SavedSamples:
        return SavedSamples(self.path, {"ours": {"q0": build}, "flink": {"q0": "flink"}})

    def test_only_the_missing_rounds_are_run(self) -> None:
        self.saved("old").add(self.QUERY, "ours", {usage.CPU: 1})

        missing = self.saved("old").missing([self.QUERY], self.SIDES, rounds=2)
        self.assertEqual(["flink", "ours", "flink"], [side for _, side in missing])

    def test_a_new_binary_repeats_only_our_side(self) -> None:
        for side in self.SIDES:
            self.saved("old").add(self.QUERY, side, {usage.CPU: 1})

        self.assertEqual([], self.saved("old").missing([self.QUERY], self.SIDES, rounds=1))
        self.assertEqual([(self.QUERY, "ours")], self.saved("new").missing([self.QUERY], self.SIDES, rounds=1))
        self.assertEqual([(self.QUERY, "flink", {usage.CPU: 1})], self.saved("new").current())

    def test_each_size_has_its_own_samples(self) -> None:
        self.saved("old").add(self.QUERY, "ours", {usage.CPU: 1})

        larger = Query("q0", 2000)
        self.assertEqual([(larger, "ours")], self.saved("old").missing([self.QUERY, larger], ["ours"], rounds=1))


class NexmarkVerdicts(unittest.TestCase):
    def results(self, small_rounds: int = 3, **cpu_seconds: tuple[float, float]) -> report.Results:
        """Flink takes 100 s and 1,000 MiB. Ours takes 200 MiB, and 3 s and 30 s unless the query is named."""
        results = report.Results()
        for name in queries.NAMES:
            small, large = cpu_seconds.get(name, (3, 30))
            for _ in range(small_rounds):
                results.add(Query(name, summary.SMALL), summary.OURS, {usage.CPU: small})
            results.add(Query(name, summary.LARGE), summary.OURS, {usage.CPU: large, usage.MEMORY: 200})
            results.add(Query(name, summary.LARGE), summary.FLINK, {usage.CPU: 100, usage.MEMORY: 1000})
        return results

    def met(self, results: report.Results) -> list[bool]:
        return [verdict.met for verdict in summary.verdicts(results)]

    def test_there_are_no_verdicts_without_the_large_input(self) -> None:
        results = report.Results()
        results.add(Query("q0", summary.SMALL), summary.OURS, {usage.CPU: 1})
        self.assertEqual([], self.met(results))

    def test_the_mean_is_geometric(self) -> None:
        results = self.results(q0=(1, 10), q1=(9, 90))
        self.assertAlmostEqual(0.3, summary.mean_ratio(results, summary.all_queries(summary.LARGE)[:2], usage.CPU))
        self.assertEqual([True] * 4, self.met(results))

    def test_one_query_above_flink_is_named(self) -> None:
        results = self.results(q5=(11, 110))
        self.assertEqual([True, False, True, True], self.met(results))
        self.assertEqual(("q5 1.10×",), list(summary.verdicts(results))[1].details)

    def test_growth_counts_only_above_two_seconds(self) -> None:
        self.assertTrue(self.met(self.results(q2=(2, 30)))[-1])
        self.assertFalse(self.met(self.results(q2=(2.2, 30)))[-1])

    def test_growth_needs_three_rounds(self) -> None:
        self.assertEqual([True, True, True, False], self.met(self.results(small_rounds=2)))

    def test_a_failed_query_meets_no_bound(self) -> None:
        results = self.results()
        results.fail(Query("q7", summary.LARGE), summary.OURS, "the results differ from SQL")
        self.assertEqual([False] * 4, self.met(results))


class NexmarkHeap(unittest.TestCase):
    def chosen(self, costs: dict[int, tuple[float, float] | None]) -> float:
        """`costs` has the CPU and collector seconds of each heap that may be tried. None runs out of memory."""

        def run(size: int) -> usage.Sample:
            if costs[size] is None:
                raise heap.TooSmall
            cpu, collector = costs[size]
            return {usage.CPU: cpu, usage.COLLECTOR: collector, usage.HEAP: size}

        return heap.smallest_sufficient([1, 2, 4], run)[usage.HEAP]

    def test_the_heap_doubles_while_that_saves_a_tenth(self) -> None:
        self.assertEqual(1, self.chosen({1: (100, 9)}))
        self.assertEqual(1, self.chosen({1: (100, 30), 2: (95, 25)}))
        self.assertEqual(4, self.chosen({1: None, 2: (100, 40), 4: (80, 20)}))

    def test_the_machine_limits_the_heap(self) -> None:
        self.assertEqual([1, 2, 4], heap.sizes_gib(8))
        self.assertRaises(heap.TooSmall, self.chosen, {1: None, 2: None, 4: None})


class NexmarkQueries(unittest.TestCase):
    def test_each_example_has_a_query_for_flink(self) -> None:
        for folder, pattern in ((queries.EXAMPLES, "q*.yaml"), (queries.FLINK_FOLDER, "*.sql")):
            self.assertEqual(set(queries.NAMES), {path.stem for path in folder.glob(pattern)})

    def test_only_the_interval_is_added_to_a_pipeline(self) -> None:
        for name in queries.NAMES:
            example = (queries.EXAMPLES / f"{name}.yaml").read_text().splitlines()
            added = ("emit: interval", "emit_interval: 2s")
            self.assertEqual(example, [line for line in queries.pipeline(name).splitlines() if line.strip() not in added])


class NexmarkComparison(unittest.TestCase):
    REFERENCE = "SELECT id::TEXT AS key, id * 10 AS bids, rounded(id / 3) AS average FROM range(1, 3) AS ids(id);"
    FIRST = '1\t{"bids":10,"average":0.33333333333333337}'
    SECOND = '2\t{"bids":20.0,"average":0.6666666666666666}'

    def wrong(self, *lines: str, reference: str = REFERENCE, reshaping: str = comparison.AS_WRITTEN) -> list[str]:
        """The count and the kind of each difference."""
        with tempfile.NamedTemporaryFile("w") as file, duckdb.connect() as database:
            file.writelines(f"{line}\n" for line in lines)
            file.flush()
            differences = comparison.differences(database, reference, pathlib.Path(file.name), reshaping)
        return [" ".join(difference.split()[:2]) for difference in differences]

    def test_order_and_rounding_errors_do_not_matter(self) -> None:
        self.assertEqual([], self.wrong(self.SECOND, self.FIRST))

    def test_missing_and_repeated_results_are_found(self) -> None:
        self.assertEqual(["2 missing"], self.wrong())
        self.assertEqual(["1 missing"], self.wrong(self.FIRST))
        self.assertEqual(["1 unexpected"], self.wrong(self.FIRST, self.SECOND, self.SECOND))

    def test_a_wrong_key_or_field_is_found(self) -> None:
        for right, changed in (("1\t", "3\t"), (":10,", ":10.2,"), (":10,", ":null,"), ("}", ',"more":1}')):
            self.assertEqual(["1 missing", "1 unexpected"], self.wrong(self.FIRST.replace(right, changed), self.SECOND))

    def test_a_wrong_average_is_found(self) -> None:
        for average in ("0.333333", "null"):
            self.assertEqual(["1 inexact"], self.wrong(f'1\t{{"bids":10,"average":{average}}}', self.SECOND))

    def test_flinks_keys_are_read_as_ours(self) -> None:
        for key, flinks in (("7", '{"id":7}'), ('["a",7]', '{"name":"a","id":7}')):
            reference = f"SELECT '{key}' AS key, 1 AS bids"
            self.assertEqual([], self.wrong(f'{flinks}\t{{"bids":1}}', reference=reference, reshaping=comparison.FLINK_KEYS))

    def test_the_order_within_a_list_matters(self) -> None:
        reference = """SELECT '[{"price":2},{"price":1}]' AS value"""
        self.assertEqual([], self.wrong('\t[{"price":2},{"price":1}]', reference=reference))
        self.assertEqual(["1 missing", "1 unexpected"], self.wrong('\t[{"price":1},{"price":2}]', reference=reference))

    def test_only_the_latest_update_of_a_living_key_counts(self) -> None:
        updates = io.BytesIO(b"a\t1\nb\t2\na\t3\nb\t\n")
        self.assertEqual([b"a\t3\n"], list(comparison.latest_lines(updates)))


if __name__ == "__main__":
    unittest.main()

#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares the results of the demo's processors with a Python model, for every key and window.

    demo.py [--only VARIANT,...] [--readers http,java,page] [--seed N] [--keep]

Each variant starts its own node with the demo's topics, module and processors. Variants on real data add processors that
emit final results, and feed both data sets with tests/feed. The output topics are then compared with window_model.py.
Updates must cover every window. Final results must cover exactly the closed windows.

    model         Checks the model against windows recorded from Kafka Streams. Needs no node.
    command       `millstream demo` on its generated data, killed once and restarted: no row is missing or repeated, and
                  the last value of each window matches the model. So do those of its pipeline, and its consumer group
                  commits. The dock readings pass through their serde and partitioner.
    plain         No failures. Each result appears once and in order, read with a Java consumer, HTTP and the web UI.
                  A second deployment from the earliest offset gives the same results.
    out-of-order  Flights are hours late and prices are grouped by symbol, with and without grace. The node drops the
                  same late rows as the model.
    kill9         The node is killed three times, once during the feed. Checks the last value of each window.
    changelog     Halfway through, the processed input and the local stores are deleted and the node is killed. The
                  counts continue from the changelog.
"""

import argparse
import base64
import datetime
import decimal
import json
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import threading

from tests.acceptance import processing, results, window_model
from tests.acceptance.processing import Report, wait_for_http, wait_processed, wait_until
from tests.feed import datasets, deployments, feeding
from tests.harness import server as harness
from tests.harness.api_client import Problem
from tests.harness.murmur2 import partition_of

HOUR, DAY = deployments.HOUR, deployments.DAY
READERS = ("http", "java", "page")
KILLS = 3
# How far flights are moved in the out-of-order feed, in rows: about half a day of them.
DISORDER_ROWS = 120


class Job:
    """A processor and its expected results."""

    def __init__(self, name, data, topic, field, windows, emit, output=None):
        self.name, self.data, self.topic, self.field = name, data, topic, field
        self.windows, self.emit, self.output = windows, emit, output or name
        rows = [(row.key, row.time, row.fields[field]) for row in data.rows]
        self.expected = window_model.expect_all(rows, deployments.PARTITIONS, partition_of, windows)

    def spec(self, module):
        window = {"type": "hopping", "size_ms": self.windows.size, "advance_ms": self.windows.advance}
        return {
            "module": module,
            "input": self.topic,
            "from": "earliest",
            "output": self.output,
            "window": {**window, "grace_ms": self.windows.grace},
            "emit": self.emit,
            "config": {"value_field": self.field, "time_field": "date"},
        }

    def again(self):
        name = f"{self.name}-again"
        return Job(name, self.data, self.topic, self.field, self.windows, self.emit, name)

    @property
    def sequences(self):
        """The expected values of each (key, start, end), in order."""
        merged = {}
        for one in self.expected:
            merged.update(one.updates if self.emit == "update" else {window: [v] for window, v in one.finals.items()})
        return merged

    @property
    def result_count(self):
        return sum(map(len, self.sequences.values()))


def demo_jobs(flights, stocks):
    """The demo's processors, each with a copy that emits final results."""
    jobs = []
    for name, data, field, windows in [
        ("flight-delays", flights, "delay", window_model.Windows(HOUR, HOUR // 4)),
        ("stock-prices", stocks, "price", window_model.Windows(90 * DAY, 30 * DAY)),
    ]:
        spec = deployments.PROCESSORS[name]
        jobs.append(Job(name, data, spec["input"], field, windows, "update", spec["output"]))
        jobs.append(Job(f"{name}-final", data, spec["input"], field, windows, "final"))
    return jobs


def disordered(seed):
    """Returns the flights shuffled by up to DISORDER_ROWS, and the prices in file order."""
    rng = random.Random(seed)
    flights, stocks = datasets.Flights(), datasets.Stocks(in_order=False)
    places = [(index + rng.randrange(DISORDER_ROWS), index) for index in range(len(flights))]
    flights.rows = [flights.rows[index] for _, index in sorted(places)]
    return flights, stocks


def disordered_jobs(flights, stocks):
    jobs = []
    for emit in ("update", "final"):
        for grace in (0, 2 * HOUR):
            windows = window_model.Windows(HOUR, HOUR // 4, grace)
            jobs.append(Job(f"late-flights-{grace // HOUR}-{emit}", flights, "flights", "delay", windows, emit))
        for grace in (0, 3650 * DAY):
            windows = window_model.Windows(90 * DAY, 30 * DAY, grace)
            jobs.append(Job(f"late-stocks-{grace // DAY}-{emit}", stocks, "stocks", "price", windows, emit))
    return jobs


# Comparisons.


def compare(job, found, each_once):
    """Differences between what was read and the model, and how many windows were compared."""
    differences = []
    for partition, key, start, _end, kind, _ in found:
        if kind != job.emit:
            differences.append(f"{key} {start}: a result of kind {kind}")
        if partition not in (None, partition_of(key.encode(), deployments.PARTITIONS)):
            differences.append(f"{key} {start}: found in partition {partition}")
    wanted, seen = job.sequences, results.values_by_window(found)
    for window in sorted(wanted.keys() | seen.keys()):
        want, have = wanted.get(window, []), seen.get(window, [])
        if not each_once:
            want, have = want[-1:], have[-1:]
        if want != have:
            differences.append(f"{window}: wanted {shown(want)}, got {shown(have)}")
    return differences, len(wanted.keys() | seen.keys())


def shown(values):
    return f"{len(values)} values, the last {values[-1]}" if values else "nothing"


def compare_status(job, found):
    differences = []
    for task, wanted in zip(sorted(found["tasks"], key=lambda task: task["partition"]), job.expected, strict=True):
        facts = {
            "processed": wanted.processed,
            "late": wanted.late,
            "null_keys": 0,
            "rejected": 0,
            "stream_time": wanted.stream_time,
        }
        for name, value in facts.items():
            if task[name] != value:
                differences.append(f"partition {task['partition']}: {name} is {task[name]}, not {value}")
    return differences


class Run:
    """One node and one variant."""

    def __init__(self, server, options, report, variant):
        self.server, self.options, self.report, self.variant = server, options, report, variant
        self.api = None

    def start(self):
        self.server.start()
        self.api = wait_for_http(self.server)

    def kill_and_start(self, between=lambda: None):
        self.server.kill()
        self.api.close()
        between()
        self.server.start()
        wait_for_http(self.server).close()

    def deploy(self, jobs):
        for topic in {job.topic for job in jobs}:
            deployments.create_topic(self.api, topic, deployments.TOPICS[topic])
        module = deployments.upload(self.api, self.options.module)
        for job in jobs:
            # Results have old timestamps, so retention by time would delete them.
            deployments.create_topic(self.api, job.output, deployments.BOUNDED)
            done = deployments.deploy(self.api, job.name, job.spec(module))
            again = deployments.deploy(self.api, job.name, job.spec(module))
            if (done, again) != ("deployed", "nothing"):
                raise AssertionError(f"{job.name}: {done}, then {again}")

    def feed(self, data, rows=None):
        """Feeds the whole data set, or until the topic has `rows` rows."""
        one = feeding.Feed(new_client(self.server), data, feeding.FULL_SPEED, rounds=1)
        if rows is None:
            one.run(threading.Event(), print)
            return
        one.resume()
        while one.sent < rows:
            one.send(rows - one.sent)

    def check(self, jobs, each_once, readers):
        for job in jobs:
            found = wait_processed(self.api, job.name, job.topic)
            self.case(job, "status", compare_status(job, found), len(job.expected))
            self.wait_results(job, each_once)
            for reader in readers:
                # The page shows the last value of each window.
                differences, compared = compare(job, self.read(job, reader), each_once and reader != "page")
                self.case(job, reader, differences, compared)

    def case(self, job, what, differences, compared):
        self.report.case(f"{self.variant}: {job.name} by {what}", differences, f"{compared} windows")

    def wait_results(self, job, each_once):
        """Waits for results, which can arrive after their rows count as processed."""

        def have_arrived():
            if sum(self.api.ends(job.output)) < job.result_count:
                return False
            return each_once or not compare(job, results.by_http(self.api, job.output), each_once)[0]

        try:
            wait_until(have_arrived, f"the results of {job.name}")
        except harness.ServerError as error:
            # The comparison reports what is missing.
            print(error)

    def read(self, job, reader):
        if reader == "http":
            return results.by_http(self.api, job.output)
        count = sum(self.api.ends(job.output))
        if reader == "java":
            return results.by_java(self.server.bootstrap, job.output, count)
        return results.by_page(self.server.http, job.name, count)


def new_client(server):
    return processing.ApiClient(server.http)


# The variants.


def model(run):
    """Checks the model against windows recorded from Kafka Streams."""
    compared, differences = 0, []
    for path in sorted((processing.TESTS / "cases" / "windows").glob("*.json")):
        case = json.loads(path.read_text())
        params = case.get("params", {})
        fits = case["operator"] in ("tumbling", "hopping") and case["level"] == "must" and "error" not in case["expected"]
        if not fits or params.get("aggregate") != "count" or "rekey_field" in params:
            continue
        advance = params.get("advance_ms", params["size_ms"])
        windows = window_model.Windows(params["size_ms"], advance, params.get("grace_ms", 0))
        rows = [(row["key"], row["timestamp"], 1) for row in case["input"] if row["key"] is not None]
        expected = window_model.expect([row for row in rows if row[1] >= 0], windows)
        found = expected.updates
        if params["emit"] != "update":
            found = {window: [value] for window, value in expected.finals.items()}
        found = {window: [value["count"] for value in values] for window, values in found.items()}
        wanted = {}
        for row in case["expected"]["output"]:
            wanted.setdefault((row["key"], row["window_start"], row["window_end"]), []).append(row["value"])
        compared += len(wanted)
        if found != wanted:
            differences.append(f"{case['name']}: wanted {wanted}, got {found}")
    run.report.case("model: the recorded windows of Kafka Streams", differences, f"{compared} windows")


def command(run):
    serve = run.server.command
    run.server.command = lambda: ["demo" if word == "serve" else word for word in serve()]
    run.start()
    wait_until(lambda: run.api.get_or_none("/api/v1/processors/stock-prices"), "the demo is set up")
    wait_for_more_rows(run)
    run.kill_and_start()
    wait_for_more_rows(run)
    wait_for_more_rides(run)
    check_dock_readings(run)
    run.server.stop()
    # Without the feeds, the topics stand still for the comparison.
    run.server.command = serve
    run.start()
    first = datetime.datetime(2001, 1, 1)
    flights = generated_rows(
        run, "flights", "origin", datasets.MINUTE, lambda n: first + datetime.timedelta(minutes=7 * n)
    )
    stocks = generated_rows(
        run, "stocks", "symbol", "%b %d %Y", lambda n: datetime.datetime(2000 + n // 60, n // 5 % 12 + 1, 1)
    )
    for name, spec in deployments.PROCESSORS.items():
        found = run.api.get(f"/api/v1/processors/{name}")
        wanted = {**spec, "version": 1, "max_future_ms": None}
        differences = [f"{field} is {found.get(field)}" for field in wanted if found.get(field) != wanted[field]]
        run.report.case(f"command: deployment of {name}", differences, f"{len(wanted)} fields")
    run.check([job for job in demo_jobs(flights, stocks) if job.emit == "update"], each_once=False, readers=["http"])
    check_pipeline(run)
    run.server.stop()


def wait_for_more_rides(run):
    """Waits until the feed has written a ride, and the group has committed some."""

    def has_committed():
        group = run.api.get_or_none("/api/v1/groups/ride-archive")
        return group and any(it["committed"] for it in group["offsets"])

    wait_until(has_committed, "the consumer group has committed rides")
    count = sum(run.api.ends("rides"))
    wait_until(lambda: sum(run.api.ends("rides")) > count, "the feed has written a ride")


def check_dock_readings(run):
    path = "/api/v1/topics/dock-readings"
    wait_until(lambda: run.api.get_or_none(path) and sum(run.api.ends("dock-readings")) >= 4, "the feed has written readings")

    decoded = run.api.get(f"{path}/records?from=earliest")["records"]
    stored = run.api.get(f"{path}/records?from=earliest&value_format=base64")["records"]
    differences = [f"{record} is not decoded" for record in decoded if (record["value"] or {}).get("station") != record["key"]]
    differences += [f"{record} is misplaced" for record in decoded if (record["partition"] == 0) != (record["key"] == "S01")]
    # In MessagePack, this byte begins a map of three fields.
    differences += [f"{record} is not encoded" for record in stored if base64.b64decode(record["value"])[0] != 0x83]
    run.report.case("command: plugins of dock-readings", differences, f"{len(decoded)} readings")


def consumed(run, topic, fraction=decimal.Decimal):
    """The key and the value of each record."""
    wait_until(lambda: run.api.ends(topic), f"{topic} has leaders")
    consume = [harness.binary(), "-b", run.server.bootstrap, "topic", "consume", topic, "--exit", "--json"]
    records = map(json.loads, subprocess.check_output(consume, timeout=processing.WAIT_SECONDS_MAX).splitlines())
    return [(it["key"], json.loads(it["value"], parse_float=fraction)) for it in records]


def check_pipeline(run):
    path = "/api/v1/pipelines/electric-rides/status"
    wait_until(lambda: run.api.get(path)["lag"] == 0, "the pipeline has no lag")
    stations, wanted = dict(consumed(run, "stations")), {}
    for _, ride in consumed(run, "rides"):
        if ride["bike"] == "electric":
            window = stations[ride["station"]]["district"], ride["ended_at"][:16] + ":00Z"
            sums = wanted.setdefault(window, {"rides": 0, "kilometers": 0, "longest_minutes": 0})
            sums["rides"] += 1
            sums["kilometers"] += ride["kilometers"]
            sums["longest_minutes"] = max(sums["longest_minutes"], ride["minutes"])
    found = {(key, sums.pop("minute")): sums for key, sums in consumed(run, "electric-rides-by-district")}
    wrong = [window for window in wanted | found if wanted.get(window) != found.get(window)]
    differences = [f"{it}: wanted {wanted.get(it)}, got {found.get(it)}" for it in wrong] + run.api.get(path)["faults"]
    if len({minute for _, minute in found}) < 60:
        differences.append("the results do not cover an hour")
    run.report.case("command: results of electric-rides", differences, f"{len(wanted)} windows")


def wait_for_more_rows(run):
    """Waits until both feeds have written more than one request's worth of rows."""
    targets = {}

    def has_grown(topic, rows):
        count = sum(run.api.ends(topic))
        return count >= targets.setdefault(topic, count + rows)

    wait_until(lambda: has_grown("flights", 24) & has_grown("stocks", 2), "both feeds have written rows")


def generated_rows(run, topic, key_field, date_format, date_of_row):
    """Reads an input topic and checks that it has each row once."""
    rows = []
    for _, fields in consumed(run, topic, float):
        rows.append(datasets.Row(fields[key_field], datetime.datetime.strptime(fields["date"], date_format), fields))
    # The final stop may interrupt a request, which has up to 8 flights or a single price.
    dates = sorted(row.date for row in rows)[: -8 if topic == "flights" else None]
    differences = [f"row {n} has the date {date}" for n, date in enumerate(dates) if date != date_of_row(n)]
    if len({(row.key, row.time) for row in rows}) != len(rows):
        differences.append("a row is repeated")
    run.report.case(f"command: rows of {topic}", differences, f"{len(rows)} rows")
    return datasets.DataSet(rows)


def plain(run):
    run.start()
    flights, stocks = datasets.Flights(), datasets.Stocks()
    deployments.create_all(run.api, print)
    jobs = demo_jobs(flights, stocks)
    run.deploy([job for job in jobs if job.name not in deployments.PROCESSORS])
    for data in (flights, stocks):
        run.feed(data)
    run.check(jobs, each_once=True, readers=run.options.readers)
    second = [job.again() for job in jobs]
    run.deploy(second)
    run.check(second, each_once=True, readers=["http"])
    for job, other in zip(jobs, second, strict=True):
        first, again = (
            results.by_partition(results.by_http(run.api, topic), deployments.PARTITIONS)
            for topic in (job.output, other.output)
        )
        same = [] if first == again else [f"the results of {other.name} are in a different order"]
        run.case(job, "a second deployment, in the order of the log", same, len(job.sequences))
    run.server.stop()


def out_of_order(run):
    run.start()
    flights, stocks = disordered(run.options.seed)
    jobs = disordered_jobs(flights, stocks)
    run.deploy(jobs)
    for data in (flights, stocks):
        run.feed(data)
    late = {job.name: sum(one.late for one in job.expected) for job in jobs}
    print(f"late rows and windows: {late}", flush=True)
    run.check(jobs, each_once=True, readers=["http"])
    run.server.stop()


def kill9(run):
    run.start()
    rng = random.Random(run.options.seed)
    flights, stocks = datasets.Flights(), datasets.Stocks()
    jobs = demo_jobs(flights, stocks)
    run.deploy(jobs)
    run.feed(stocks)
    feed = threading.Thread(target=run.feed, args=(flights,), daemon=True)
    feed.start()
    for number in range(KILLS):
        share = (number + rng.random()) / KILLS
        processor = rng.choice(jobs[:2]).name
        wait_until(
            lambda share=share, processor=processor: progress(run, processor) >= share * len(flights),
            f"{processor} has processed {share:.0%} of the flights",
        )
        is_fed = sum(run.api.ends("flights")) == len(flights)
        at = progress(run, processor)
        print(f"kill {number + 1}: {processor} is at {at}, feed finished: {is_fed}", flush=True)
        run.kill_and_start()
    feed.join(processing.WAIT_SECONDS_MAX)
    run.check(jobs, each_once=False, readers=["http", *(["java"] if "java" in run.options.readers else [])])
    run.server.stop()


def progress(run, processor):
    return sum(task["position"] or 0 for task in processing.status(run.api, processor)["tasks"])


def changelog(run):
    run.start()
    flights, stocks = datasets.Flights(), datasets.Stocks()
    jobs = demo_jobs(flights, stocks)
    run.deploy(jobs)
    for data in (flights, stocks):
        run.feed(data, len(data) // 2)
    for job in jobs:
        wait_processed(run.api, job.name, job.topic)
    for topic in ("flights", "stocks"):
        ends = run.api.ends(topic)
        wanted = [{"partition": partition, "before": end} for partition, end in enumerate(ends)]
        run.api.call("DELETE", f"/api/v1/topics/{topic}/records", {"partitions": wanted})
        if run.api.partitions(topic) != [(end, end) for end in ends]:
            raise AssertionError(f"{topic} still has rows: {run.api.partitions(topic)}")
    stores = run.server.data_directory / "stores"
    if not stores.is_dir():
        raise AssertionError(f"there are no local stores at {stores}")
    run.kill_and_start(lambda: shutil.rmtree(stores))
    for data in (flights, stocks):
        run.feed(data)
    run.check(jobs, each_once=False, readers=["http"])
    run.server.stop()


# Errors that abort a variant.
FAILURES = (AssertionError, harness.ServerError, Problem, results.ReadError, subprocess.SubprocessError)
VARIANTS = {
    "model": model,
    "command": command,
    "plain": plain,
    "out-of-order": out_of_order,
    "kill9": kill9,
    "changelog": changelog,
}


def names(text, known):
    found = [name for name in text.split(",") if name]
    for name in found:
        if name not in known:
            raise argparse.ArgumentTypeError(f"{name} is not one of {', '.join(known)}")
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--only", type=lambda text: names(text, VARIANTS), default=list(VARIANTS))
    parser.add_argument("--readers", type=lambda text: names(text, READERS), default=list(READERS))
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--keep", action="store_true", help="keep a variant's directory after a failure")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    if set(options.only) - {"model", "command"}:
        datasets.install()
        options.module = processing.plugin("delay-statistics")
    report = Report()
    for name in options.only:
        directory = tempfile.mkdtemp(prefix=f"millstream-demo-{name}-")
        server = harness.make("millstream", directory)
        failed = report.failed
        try:
            VARIANTS[name](Run(server, options, report, name))
        except FAILURES as error:
            report.case(f"{name}: {type(error).__name__}", [str(error)], "nothing")
        finally:
            server.kill()
            if report.failed > failed:
                print(server.log_tail())
            if report.failed > failed and options.keep:
                print(f"kept {directory}")
            else:
                shutil.rmtree(pathlib.Path(directory), ignore_errors=True)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

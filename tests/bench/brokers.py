#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the CPU time and the requests for each record with 3, 6 and 12 brokers, and with ten times the partitions.

    tests/bench/brokers.py [--work produce,re-key] [--brokers 3,6,12] [--partitions 12,120] [--rounds 3] [--samples FILE] [--perf FILE]

The binary is $MILLSTREAM, or this checkout's release build. Each sample has a new cluster with default settings and three replicas.
Samples are saved, and a run adds only those that are missing for this binary. It fails if it misses the target.
"""

import argparse
import collections
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import random
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import confluent_kafka

from tests.bench import measure, sides
from tests.bench.clients import CLIENT_SECONDS_MAX, ClientError
from tests.bench.cluster_clients import RECORD_OVERHEAD_BYTES, Flood
from tests.bench.report import Group, Verdict, number, ratio_text, ratio_verdict, table
from tests.harness import server as harness
from tests.harness.cluster import Cluster, until

VOTERS = REPLICAS = 3
FEWEST_BROKERS, MOST_BROKERS, GROWTH_MAX = 3, 12, 1.5
SETTINGS = {"default.replication.factor": REPLICAS, "min.insync.replicas": 2}
RECORD_BYTES, BATCH_BYTES = 100, 16 << 10
PRODUCED_RECORDS, PIPELINE_RECORDS, USERS = 3_000_000, 1_000_000, 100_000
# With `emit: update`, every record crosses the repartition topic whole, and has a result.
STEPS = [{"key": "value.user"}, {"aggregate": {"window": {"type": "global"}, "fields": {"n": "count()"}}}]
POLL_SECONDS = 0.25


@dataclasses.dataclass(frozen=True)
class Case:
    work: str
    partitions: int
    brokers: int


@dataclasses.dataclass
class Sample:
    """The sums of all nodes."""

    records: int = 0
    cpu_seconds: float = 0
    seconds: float = 0
    requests_by_api: dict[str, float] = dataclasses.field(default_factory=dict)

    def cpu_seconds_per_million(self) -> float:
        return self.cpu_seconds / self.records * 1e6

    def requests_per_thousand(self) -> float:
        return sum(self.requests_by_api.values()) / self.records * 1e3


@contextlib.contextmanager
def measuring(cluster: Cluster, profile: str | None) -> Iterator[Sample]:
    """The caller sets the sample's `records`."""
    process_ids = [node.process.pid for node in cluster.nodes]
    perf = None
    if profile:
        perf = subprocess.Popen(["perf", "record", "-q", "-e", "cpu-clock", "-g", "-o", profile, "-p", ",".join(map(str, process_ids))])

    sample = Sample()
    requests = cluster.request_counts()
    cpu_seconds = sum(map(measure.cpu_seconds, process_ids))
    begin = time.monotonic()
    try:
        yield sample
        sample.seconds = time.monotonic() - begin
        sample.cpu_seconds = sum(map(measure.cpu_seconds, process_ids)) - cpu_seconds
        sample.requests_by_api = dict((cluster.request_counts() - requests).most_common())
    finally:
        if perf:
            perf.send_signal(signal.SIGINT)
            perf.wait()


def create_topic(cluster: Cluster, topic: str, partitions: int) -> list[int]:
    """Returns the port of each partition's leader."""
    cluster[1].api("POST", "topics", {"name": topic, "partitions": partitions})
    for node in cluster.nodes:
        until(lambda node=node: node.status("GET", f"topics/{topic}") == 200, f"{node} knows {topic}")

    (found,) = cluster[1].call("metadata", 8, Topics=[{"Name": topic}])["Topics"]
    in_order = sorted(found["Partitions"], key=lambda partition: partition["PartitionIndex"])
    return [cluster[partition["LeaderId"]].port for partition in in_order]


def produce(cluster: Cluster, partitions: int, profile: str | None) -> Sample:
    """Every request has one batch of the same size, whatever the number of brokers."""
    flood = Flood("produced", create_topic(cluster, "produced", partitions), RECORD_BYTES, BATCH_BYTES)
    # The first acknowledgements wait for the followers to begin fetching.
    flood.send(1)

    measure.provide_page_cache(cluster.directory, PRODUCED_RECORDS * (RECORD_BYTES + RECORD_OVERHEAD_BYTES) * REPLICAS)

    with measuring(cluster, profile) as sample:
        sample.records = flood.send(PRODUCED_RECORDS)
    return sample


def write_visits(cluster: Cluster, topic: str, partitions: int, records: int) -> collections.Counter[str]:
    """Returns the number of records of each user. Every partition has all kinds of users."""
    create_topic(cluster, topic, partitions)
    settings = {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.size": BATCH_BYTES, "linger.ms": 1000}
    producer = confluent_kafka.Producer({**settings, "queue.buffering.max.messages": records})

    users = [f"user-{user}" for user in random.Random(1).choices(range(USERS), k=records)]
    for index, user in enumerate(users):
        producer.produce(topic, f'{{"user":"{user}","page":"/products/{index}"}}', partition=index % partitions)
    if producer.flush(CLIENT_SECONDS_MAX):
        raise ClientError(f"not all records were written to {topic}")
    return collections.Counter(users)


def count_visits(cluster: Cluster, topic: str, records: int) -> None:
    """Returns when all results are committed."""
    name = f"{topic}-counts"
    cluster[1].api("PUT", f"pipelines/{name}", {"from": topic, "start": "earliest", "steps": STEPS, "to": name})

    deadline = time.monotonic() + CLIENT_SECONDS_MAX
    while (status := cluster[1].get(f"pipelines/{name}/status"))["steps"][-1]["passed"] < records:
        if status["state"] not in ("starting", "running") or time.monotonic() > deadline:
            raise ClientError(f"{name}: {status}")
        time.sleep(POLL_SECONDS)


def last_counts(cluster: Cluster, topic: str, results: int) -> dict[str, int]:
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "check", "fetch.queue.backoff.ms": 10})
    partitions = consumer.list_topics(topic).topics[topic].partitions
    consumer.assign([confluent_kafka.TopicPartition(topic, index, confluent_kafka.OFFSET_BEGINNING) for index in partitions])

    values, deadline = {}, time.monotonic() + CLIENT_SECONDS_MAX
    while results > 0 and time.monotonic() < deadline:
        messages = consumer.consume(min(results, 10_000), 1)
        values.update((message.key(), message.value()) for message in messages)
        results -= len(messages)
    consumer.close()
    return {key.decode(): json.loads(value)["n"] for key, value in values.items()}


def re_key(cluster: Cluster, partitions: int, profile: str | None) -> Sample:
    """Works off a backlog exactly once. The sample includes the creation of the pipeline."""
    expected = write_visits(cluster, "visits", partitions, PIPELINE_RECORDS)
    # The first pipeline creates the internal topics.
    write_visits(cluster, "warm-up", 1, 1)
    count_visits(cluster, "warm-up", 1)
    os.sync()

    with measuring(cluster, profile) as sample:
        count_visits(cluster, "visits", PIPELINE_RECORDS)
        sample.records = PIPELINE_RECORDS

    if last_counts(cluster, "visits-counts", PIPELINE_RECORDS) != expected:
        raise ClientError("the pipeline's counts are wrong")
    return sample


WORK: dict[str, Callable[[Cluster, int, str | None], Sample]] = {"produce": produce, "re-key": re_key}


def run(case: Case, profile: str | None) -> Sample:
    with Cluster() as cluster:
        cluster.settings = dict(SETTINGS)
        cluster.form(combined=VOTERS, brokers=case.brokers - VOTERS)
        sample = WORK[case.work](cluster, case.partitions, profile)
    os.sync()
    return sample


def saved_samples(path: pathlib.Path, build: str) -> dict[Case, list[Sample]]:
    samples = collections.defaultdict(list)
    for line in map(json.loads, path.read_text().splitlines() if path.exists() else []):
        if line["build"] == build:
            samples[Case(**line["case"])].append(Sample(**line["sample"]))
    return samples


def save(path: pathlib.Path, build: str, case: Case, sample: Sample) -> None:
    with open(path, "a") as file:
        file.write(json.dumps({"build": build, "case": dataclasses.asdict(case), "sample": dataclasses.asdict(sample)}) + "\n")


def report(cases: list[Case], samples: dict[Case, list[Sample]]) -> list[Verdict]:
    costs = {case: statistics.median(map(Sample.cpu_seconds_per_million, samples[case])) for case in cases}
    rows, verdicts = [], []
    for case in cases:
        smallest = dataclasses.replace(case, brokers=FEWEST_BROKERS)
        growth = costs[case] / costs[smallest] if smallest in costs else None
        requests = statistics.median(map(Sample.requests_per_thousand, samples[case]))
        rows.append([case.work, str(case.partitions), str(case.brokers), number(costs[case]), ratio_text(growth), number(requests)])

        if growth and case.brokers == MOST_BROKERS:
            what = f"{case.work}, {case.partitions} partitions: CPU of {MOST_BROKERS} brokers to that of {FEWEST_BROKERS}"
            verdicts.append(ratio_verdict(what, growth, most=GROWTH_MAX))

    groups = [Group("", ["partitions", "brokers"]), Group("CPU s", ["per million", "to three"]), Group("requests", ["per thousand"])]
    print("\n".join([*table(1, groups, rows), *(verdict.line() for verdict in verdicts)]))
    return verdicts


def arguments() -> argparse.Namespace:
    def numbers(text: str) -> list[int]:
        return [int(word) for word in text.split(",")]

    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--work", type=lambda text: text.split(","), default=list(WORK))
    parser.add_argument("--brokers", type=numbers, default=[FEWEST_BROKERS, 6, MOST_BROKERS])
    parser.add_argument("--partitions", type=numbers, default=[12, 120])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--samples", type=pathlib.Path, default=harness.TESTS / ".cache" / "brokers.jsonl", metavar="FILE")
    parser.add_argument("--perf", metavar="FILE", help="profile the nodes in the last sample")
    options = parser.parse_args()
    if not set(options.work) <= set(WORK) or min(options.brokers) < REPLICAS or options.rounds < 1:
        parser.error(f"the work is {' or '.join(WORK)}; brokers are at least {REPLICAS}; rounds are at least 1")
    return options


def main() -> int:
    options = arguments()
    build = sides.build_digest()
    cases = list(itertools.starmap(Case, itertools.product(options.work, options.partitions, options.brokers)))
    samples = saved_samples(options.samples, build)

    # The cases take turns, because a virtual machine's speed changes within minutes.
    for turn, case in itertools.product(range(options.rounds), cases):
        if len(samples[case]) <= turn:
            sample = run(case, options.perf)
            print(case, sample, file=sys.stderr, flush=True)
            samples[case].append(sample)
            save(options.samples, build, case, sample)

    return 0 if all(verdict.met for verdict in report(cases, samples)) else 1


if __name__ == "__main__":
    sys.exit(main())

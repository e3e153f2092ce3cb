#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Gives $MILLSTREAM some of each kind of work, for the profile-guided optimisation in packaging/optimise.py.

    tests/bench/training.py [PART...]

The compiler inlines little in code that never runs here, so every path that records take belongs here. It finds hot code by its share of
all counts. There are therefore many requests and few records, or the loops over records would leave the request paths cold.
"""

import itertools
import pathlib
import subprocess
import sys
import tempfile
import time

from tests.bench import (
    cells,
    clients,
    cluster_cells,
    clusters,
    cost,
    http_node,
    pipelines,
    rest,
    scaling,
    schemas,
    search,
    security,
    sides,
    tls,
    transactions,
    transforms,
)
from tests.harness import server as harness

RECORDS, REQUESTS = 40_000, 2_000
DURABILITIES = (sides.FSYNC, sides.REPLICATED)


def kafka_clients(directory):
    payloads = directory / "payloads"
    payloads.write_text("x" * 100)
    for side in DURABILITIES:
        with transactions.running(side, 0) as node:
            for connections, partitions in ((1, 1), (64, 1), (8, 64)):
                clients.go_load(node, "spread", connections, partitions, 1)
            commands = [clients.json_produce(node.bootstrap, it, it, 100, 2000, RECORDS) for it in ("none", "gzip", "snappy", "lz4", "zstd")]
            commands += [clients.java_produce(node.bootstrap, "java", payloads, RECORDS, "all", 500)]
            commands += [[*clients.java_consume(node.bootstrap, "java", RECORDS), "--fetch-size", 1000]]
            for command in commands:
                clients.run(command, node.process_id())


def coordinators(directory):
    java = clients.compile_java(transactions.HERE / "TransactionalProducers.java", directory)
    with transactions.running(sides.FSYNC, 0) as node:
        transactions.run(node, java, "new", 8, 0, 3)
        transactions.run(node, [sys.executable, transactions.HERE / "transactional_producers.py"], "old", 8, 0, 2)
        clients.go_load(node, "queue", 4, RECORDS, 100, 1)
        clients.go_load(node, "idle", 200, 2)


def replicas(_directory):
    for side in DURABILITIES:
        with clusters.running(side) as nodes:
            for sizes in ((cells.KIB, 128, RECORDS), (100, 1, 5 * RECORDS)):
                cluster_cells.Replication(*sizes).measure(nodes, cells.Scale())
            nodes.stop()


def secured(directory):
    with tls.running(sides.REPLICATED) as (node, client):
        tls.one_round(node, client, "secret", 2 * RECORDS)
    with security.running(harness.Millstream(directory, security.AUTHORIZER | {"allow.everyone.if.no.acl.found": "true"})) as node:
        for words in ("topic create orders", "acl allow ANONYMOUS --producer --topic=orders"):
            sides.command(node.bootstrap, *words.split())
        security.write_batches(node, 1, REQUESTS)


def http(_directory):
    rest.build_load()
    with http_node.running(rest.TOPIC, 1) as node:
        for cell in rest.CELLS:
            rest.produce(node, cell, 0.2 if cell.records > 1 else 8 if cell.api == "native" else 2)
        node.api("POST", "topics", {"name": search.TOPIC})
        search.fill(node, RECORDS)
        for cell in search.CELLS:
            search.search_on_node(node, cell)
        cost.consume_by_rest(node, search.TOPIC, RECORDS)
        schemas.ask(node, "GET", f"/api/v1/topics/{search.TOPIC}/records?limit=1", count=REQUESTS)
        for form in ("ndjson", "csv"):
            node.text("GET", f"topics/{search.TOPIC}/export?format={form}")


def with_schemas(directory):
    with schemas.new_node(directory) as node:
        batches = RECORDS // schemas.RECORDS_PER_BATCH
        schemas.write_both_formats(node, batches)
        schemas.run_pipeline(node, "avro", itertools.count(), batches)
        for topic, configs in schemas.VALIDATED.items():
            schemas.create(node, topic, configs)
            schemas.write(node, topic, schemas.batch(schemas.register(node, topic), 10), REQUESTS)


def processors(directory):
    with http_node.running(transforms.TOPIC, 1) as node:
        count, route = (node.api("POST", "modules", it.read_bytes())["sha256"] for it in (cost.MODULE, cost.MODULE.with_stem("route-by-text")))
        for topic in ("left", "right"):
            scaling.fill(node, topic, RECORDS, RECORDS // 4)
        minutes = [scaling.window("tumbling", emit, size_ms=60_000) for emit in ("final", "update", "interval")]
        minutes[-1]["emit_interval_ms"] = 100
        # A small cache makes a task use its store.
        spilling = [scaling.KINDS[it] | {"cache_bytes": 1 << 20} for it in ("hopping", "stream-stream")]
        for number, settings in enumerate([*scaling.KINDS.values(), *minutes, *spilling]):
            path, records = f"processors/p{number}", RECORDS * (2 if "join" in settings else 1)
            node.api("PUT", path, {"input": "left", "from": "earliest", "output": "out", **settings} | ({"module": count} if "window" in settings else {}))
            harness.wait_for(lambda: node.get(f"{path}/status")["records"]["read"] >= records, f"{settings} is done", clients.CLIENT_SECONDS_MAX)
        transforms.produce(node, 2 * RECORDS)
        transforms.measure_filter(node, "route", route, 2 * RECORDS)
    with http_node.running("unused", 1) as node:
        orders = clients.compile_java(pipelines.SOURCE, directory)
        _, results = map(int, pipelines.java(orders, "write", node.bootstrap, pipelines.QUICK_RECORDS).split())
        pipelines.java(orders, "close", node.bootstrap, pipelines.QUICK_RECORDS)
        for kind in pipelines.PIPELINES:
            pipelines.measure_pipeline(node, orders, kind, 0, pipelines.QUICK_RECORDS, results)


def logs(directory):
    """Compaction, the scan for corruption, sealed segments and the command line."""
    node = http_node.HttpNode(directory, harness.binary())
    node.settings = {"log.initial.task.delay.ms": 100, "log.cleaner.backoff.ms": 100, "log.segment.bytes": 1 << 20}
    with security.running(node):
        for codec in ("uncompressed", "gzip", "snappy", "lz4", "zstd"):
            schemas.create(node, codec, {"cleanup.policy": "compact", "compression.type": codec})
            cost.produce(node, codec, RECORDS, True)
            sides.command(node.bootstrap, "topic", "consume", codec, "--from-beginning", "--exit", "--json")
    subprocess.run([harness.binary(), "log", "verify", node.log_directory], check=True, capture_output=True)


def main():
    parts = {it.__name__: it for it in (kafka_clients, coordinators, replicas, secured, http, with_schemas, processors, logs)}
    if not set(sys.argv[1:]) <= set(parts):
        sys.exit(f"the parts are {', '.join(parts)}")
    # The benchmarks kill their nodes, but a process writes its counts only when it exits.
    harness.Millstream.kill = harness.Millstream.stop
    for name in sys.argv[1:] or parts:
        begun = time.monotonic()
        with tempfile.TemporaryDirectory(prefix="millstream-training-") as directory:
            parts[name](pathlib.Path(directory))
        print(f"trained {name} in {time.monotonic() - begun:.0f} s", flush=True)


if __name__ == "__main__":
    main()

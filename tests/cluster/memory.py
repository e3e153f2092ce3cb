"""A node keeps within its memory budget, whatever its clients and pipelines do.

The extended scenarios print their figures, and need the release build.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import random
import re
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from tests.cluster.pipeline_results import ONE_NODE
from tests.cluster.steps.crowd import MIB, Clients, Crowd, Ports
from tests.cluster.steps.load import client_config
from tests.cluster.steps.pipelines import Pipelines, Ten
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import run
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, until, until_equal
from tests.harness.server import claim_port

PARTITIONS = 50
# A batch has about 1 MB, as librdkafka makes them.
BATCH_RECORDS = 1000
LOAD_SECONDS = 60
# The kernel may exceed the limit of 128 KiB by a few packets.
SHORT_QUEUE_BYTES = 320 << 10
ONE_QUEUE = {"share.coordinator.state.topic.num.partitions": 1}
# On a busy machine, an unoptimised gateway can take longer than a session to write a few records of 10 MB as JSON.
NO_FENCING = {"broker.session.timeout.ms": 600_000}

HOARDER = """
topics:
  NAME-in: { partitions: 1 }
pipelines:
  NAME:
    from: NAME-in
    steps:
      - script:
          call_time: 5s
          code: |
            let hoard;
            export default () => (hoard ??= new Uint8Array(25 << 20)).length;
    to: NAME-out
"""
HOARDING_SERDE = """
import { serde } from "millstream";
let hoard;
export default serde({ name: "hoarding", encode: String, decode: () => (hoard ??= new Uint8Array(25 << 20)).length });
"""
# The readers of the repartition topic wait for all its writers, which take turns.
COUNTS = """
pipelines:
  counts:
    from: backlog
    start: earliest
    steps:
      - key: string(value.id % 10)
      - aggregate: { window: { type: tumbling, size: 1m }, emit: final, fields: { rows: count() } }
    to: counted
"""
LOOKUP = """
topics:
  orders: { partitions: 1 }
pipelines:
  enriched:
    from: orders
    start: earliest
    steps:
      - lookup: { topic: customers, key: value.customer, as: customer }
    to: enriched-orders
"""


def start_node(cluster, budget_mib, has_tls=False, settings=None):
    """With TLS, the node has a second listener of each kind for the crowds."""
    settings = ONE_NODE | ONE_QUEUE | {"millstream.memory.bytes": budget_mib and budget_mib * MIB} | (settings or {})
    (node,) = cluster.define(combined=1, settings=settings)
    ports = Ports(node.port, node.http_port)
    if has_tls:
        ports = Ports(claim_port(), claim_port(), str(cluster.directory / "node.pem"))
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=node -addext"
        pathlib.Path(ports.certificate).write_text(run(*request.split(), "subjectAltName=IP:127.0.0.1"))
        node.settings["listeners"] += f",SSL://127.0.0.1:{ports.kafka}"
        node.settings["millstream.http.listeners"] += f",https://127.0.0.1:{ports.http}"
        node.settings |= {
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": ports.certificate,
        }
    cluster.start()
    return node, ports


def large_batch(records=BATCH_RECORDS):
    chance = random.Random(1)
    return wire.batch_of([(None, json.dumps(chance.randbytes(490).hex()).encode()) for _ in range(records)])


def compressed_batch(records=BATCH_RECORDS):
    """A thousand records have 1 MB, and take about 8 kB."""
    values = (json.dumps({"id": number, "text": "served from the cache; " * 42}).encode() for number in range(records))
    return wire.batch_of([(None, value) for value in values], is_compressed=True)


def create(node, topic, partitions, batch=None, configs=None, copies=1):
    """Each partition gets `copies` of `batch`."""
    node.api("POST", "topics", {"name": topic, "partitions": partitions, "configs": configs or {}})
    for partition in range(partitions):
        until_equal(0, lambda: end_offset(node, topic, partition), "the end of a new partition")
    if batch:
        with contextlib.closing(wire.Connection(node.port)) as connection:
            for partition in [*range(partitions)] * copies:
                connection.produce(topic, partition, batch)


def end_offset(node, topic, partition):
    """None until the partition is open."""
    with contextlib.closing(wire.Connection(node.port)) as connection, contextlib.suppress(wire.Refused):
        return connection.offset(topic, partition, wire.LATEST)


def resident_mib(node, field="VmRSS"):
    """`VmHWM` is the peak."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(rf"{field}:\s+(\d+)", status)[1]) // 1024


def purposes(node):
    return {purpose["name"]: purpose for purpose in node.api("GET", "cluster/memory")["nodes"][0]["purposes"]}


def await_shortage(node, purpose, count=1):
    until(lambda: purposes(node)[purpose]["shortages"], f"{purpose} has been short", lambda found: found >= count)


def await_release(node, purpose):
    until_equal(0, lambda: purposes(node)[purpose]["used_bytes"], f"the memory of {purpose}")


def longest_send_queue_bytes(port):
    """What the kernel holds for the clients of a port."""
    sockets = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return max(int(fields[4].partition(":")[0], 16) for fields in sockets if fields[1].endswith(f":{port:04X}"))


def expect_growth_below(limit_mib, node, before_mib):
    growth = resident_mib(node, "VmHWM") - before_mib
    print(f"the node has grown by at most {growth} MiB, from {before_mib} MiB", flush=True)
    assert growth < limit_mib


class FastConsumer:
    """librdkafka with its default fetch sizes. It verifies the checksums."""

    def __init__(self, ports, topic, partitions):
        settings = {"group.id": "unused", "enable.auto.commit": False, "check.crcs": True, "fetch.queue.backoff.ms": 10}
        if ports.certificate:
            settings |= {"security.protocol": "SSL", "ssl.ca.location": ports.certificate}
        self._consumer = Consumer(client_config(f"127.0.0.1:{ports.kafka}", settings))
        self._consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
        self.offsets = collections.Counter()

    def read_to(self, count):
        deadline = time.monotonic() + 2 * WAIT_SECONDS
        while self.offsets.total() < count:
            assert time.monotonic() < deadline, f"the fast consumer has only {self.offsets.total()} of {count} records"
            for record in self._consumer.consume(1000, 0.05):
                assert not record.error() and record.offset() == self.offsets[record.partition()], record.error()
                self.offsets[record.partition()] += 1


def expect_all_read(consumer, acknowledged, batch_records):
    """Each acknowledged batch has offsets of its own, and the consumer gets them all."""
    batches = sorted(batch for of_producer in acknowledged for batch in of_producer)
    consumer.read_to(len(batches) * batch_records)
    read = [(partition, offset) for partition, end in sorted(consumer.offsets.items()) for offset in range(0, end, batch_records)]
    equal(batches, read, "the batches")


def slow_consumers(cluster, budget_mib, count, growth_mib_max, seconds=0):
    node, ports = start_node(cluster, budget_mib)
    batch = large_batch()
    create(node, "backlog", PARTITIONS, batch)
    before = resident_mib(node)

    slow = Crowd(ports, Clients.slow_consumer, count, "backlog", PARTITIONS, batch)
    await_shortage(node, "kafka_responses")
    FastConsumer(ports, "backlog", PARTITIONS).read_to(PARTITIONS * BATCH_RECORDS)
    time.sleep(seconds)

    assert all(slow.finish())
    await_release(node, "kafka_responses")
    expect_growth_below(growth_mib_max, node, before)


@scenario
def slow_consumers_hold_no_records_and_get_the_right_bytes(cluster, _admin):
    slow_consumers(cluster, budget_mib=64, count=150, growth_mib_max=100)


@scenario
def producers_wait_for_memory_and_a_batch_beyond_it_gets_through(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "writes", 2, configs={"max.message.bytes": str(20 * MIB)})

    acknowledged = Crowd(ports, Clients.producer, 6, "writes", 2, wire.batch(bytes(9 * MIB)), 5).finish()
    expect_all_read(FastConsumer(ports, "writes", 2), acknowledged, 1)
    await_shortage(node, "kafka_requests")
    await_release(node, "kafka_requests")


@scenario
def stalled_streams_give_their_records_back_and_miss_none(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "backlog", 2, large_batch())

    streams = Crowd(ports, Clients.slow_stream, 12, "backlog", 2 * BATCH_RECORDS, True)
    await_shortage(node, "http_reads")
    equal(10, len(node.api("GET", "topics/backlog/records?from=earliest&limit=10")["records"]), "the records of a fast reader")
    await_release(node, "http_reads")
    queued_bytes = longest_send_queue_bytes(ports.http)
    assert queued_bytes < SHORT_QUEUE_BYTES, f"the kernel holds {queued_bytes} bytes for a slow stream"
    equal([2 * BATCH_RECORDS] * 12, streams.finish(), "the records of the streams")


@scenario
def slow_streams_that_lose_their_records_read_them_again(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "backlog", 2, large_batch())

    streams = Crowd(ports, Clients.slow_stream, 12, "backlog", 2 * BATCH_RECORDS)
    await_shortage(node, "http_reads")
    equal(10, len(node.api("GET", "topics/backlog/records?from=earliest&limit=10")["records"]), "the records of a fast reader")
    equal([2 * BATCH_RECORDS] * 12, streams.finish(), "the records of the streams")


@scenario
def streams_that_open_at_once_take_turns_at_the_disk(cluster, _admin):
    node, ports = start_node(cluster, 128)
    create(node, "backlog", 1, large_batch())
    before = resident_mib(node)

    assert all(Crowd(ports, Clients.slow_stream, 1000, "backlog", 1).finish())
    expect_growth_below(128, node, before)


@scenario
def a_connection_gets_its_long_send_queue_back_after_an_event_stream(cluster, _admin):
    node, ports = start_node(cluster, 512)
    create(node, "large", 1, wire.batch_of([(None, json.dumps("x" * (10 * MIB)).encode())], is_compressed=True))
    create(node, "brief", 1)

    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", ports.http, timeout=WAIT_SECONDS)) as connection:
        connection.request("GET", "/api/v1/topics/brief/records", headers={"Accept": "text/event-stream"})
        stream, link = connection.getresponse(), connection.sock
        node.api("DELETE", "topics/brief")
        contains(stream.read().decode(), "event: error")

        connection.request("GET", "/api/v1/topics/large/records?from=earliest")
        assert connection.sock is link
        until(lambda: longest_send_queue_bytes(ports.http), "the page fills a long queue", lambda found: found > SHORT_QUEUE_BYTES)


@scenario
def clients_that_do_not_read_their_pages_give_way_and_slow_streams_stay_open(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "large", 1, wire.batch(b'"' + b"x" * 1_000_000 + b'"'))
    path = "topics/large/records?from=earliest"
    create(node, "backlog", 1, large_batch())

    streams = Crowd(ports, Clients.slow_stream, 3, "backlog", BATCH_RECORDS, True)
    stalled = Crowd(ports, Clients.stalled_reader, 24, path)
    await_shortage(node, "http_responses")
    equal(1, len(node.api("GET", path)["records"]), "the records of a fast reader")
    stalled.finish()
    equal([BATCH_RECORDS] * 3, streams.finish(), "the records of the streams")
    await_release(node, "http_responses")


@scenario
def reads_of_a_quiet_topic_do_not_wait_for_a_stalled_client(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "large", 1, wire.batch_of([(None, json.dumps("x" * (10 * MIB)).encode())], is_compressed=True))
    create(node, "quiet", 1, wire.batch(b'"hello"'))
    poll = ("POST", "groups/readers/consumers/first/poll", {"topics": ["quiet"], "wait": 0})
    node.api(*poll)

    stalled = Crowd(ports, Clients.stalled_reader, 1, "topics/large/records?from=earliest")
    full = until(lambda: purposes(node)["http_responses"], "the page fills its share", lambda found: found["used_bytes"] > 8 * MIB)

    for route in ("records?from=earliest", "search", "export?format=json"):
        contains(str(node.api("GET", f"topics/quiet/{route}")), "hello")
    node.api("POST", "topics/quiet/records", {"records": [{"value": "again"}]})
    until(lambda: str(node.api(*poll)), "the consumer has the new record", lambda answer: "again" in answer)
    assert all(Crowd(ports, Clients.slow_stream, 1, "quiet", 1).finish())

    equal(full["shortages"], purposes(node)["http_responses"]["shortages"], "the waits for room")
    stalled.finish()


@scenario
def http_readers_decompress_only_what_fits(cluster, _admin):
    node, ports = start_node(cluster, 64)
    create(node, "backlog", 100, compressed_batch())
    create(node, "large", 1, wire.batch_of([(None, json.dumps("x" * 900_000).encode())], is_compressed=True), copies=60)
    create(node, "dense", 1, wire.batch_of([(None, json.dumps("x" * 20_000).encode())] * 100, is_compressed=True))
    before = resident_mib(node)

    assert all(Crowd(ports, Clients.slow_stream, 150, "dense", 1).finish())

    def export_and_receive(number):
        equal(200, node.request("GET", "topics/large/export?limit=1")[0], "the status of an export")
        request = {"topic": "backlog", "limit": 10_000}
        until(lambda: node.api("POST", f"queues/queue-{number}/receive", request)["records"], "the queue has records")

    with concurrent.futures.ThreadPoolExecutor(12) as threads:
        list(threads.map(export_and_receive, range(12)))
    expect_growth_below(128, node, before)


@scenario
def reads_of_very_large_compressed_records_take_turns(cluster, _admin):
    node, _ = start_node(cluster, 64, settings=NO_FENCING)
    value = json.dumps("x" * (10 * MIB))
    batch = wire.batch_of([(b"key", value.encode())], is_compressed=True)
    for topic in ("first", "second"):
        create(node, topic, 1, batch, copies=2)
    before = resident_mib(node)

    def read(topic_and_route):
        status, answer = node.request("GET", "topics/{}/{}".format(*topic_and_route))
        equal((200, True), (status, len(str(answer)) > len(value)), f"the answer to {topic_and_route}")

    routes = ("export?format=json", "search", "search?order=oldest&text=xx", "partitions/0/records/1", "latest?key=key")
    with concurrent.futures.ThreadPoolExecutor(30) as threads:
        list(threads.map(read, [(topic, route) for route in routes for topic in ("first", "second") * 3]))
    await_shortage(node, "http_reads")
    await_release(node, "http_reads")
    expect_growth_below(160, node, before)


@scenario
def tasks_with_a_compressed_backlog_take_turns_and_count_each_record_once(cluster, _admin):
    node, _ = start_node(cluster, 64)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    create(node, "backlog", 40, compressed_batch(), copies=4)
    before = resident_mib(node)

    pipelines.apply(COUNTS)
    pipelines.wait("counts", "has begun", lambda status: status["steps"][0]["received"] > 0)
    expect_growth_below(128, node, before)
    node.kill()
    node.start()

    pipelines.settle("counts")
    pipelines.command("pipeline", "close-windows", "counts")
    equal([16_000] * 10, [value["rows"] for _, value, _ in pipelines.read("counted")["counted"]], "the counts")
    expect_growth_below(128, node, before)


def waiting_workers(node, ports, count):
    create(node, "jobs", 1)
    until_equal(200, lambda: node.request("POST", "queues/mailers/receive", {"topic": "jobs", "wait": 0})[0], "a first receive")
    return Crowd(ports, Clients.queue_worker, count, "mailers", "jobs")


def expect_jobs_done(node, workers, count):
    until_equal(0, lambda: node.api("GET", "queues/mailers")["lag"], "the unfinished jobs")
    equal(list(range(count)), sorted(job for jobs in workers.finish() for job in jobs), "the jobs")


@scenario
def over_a_thousand_workers_wait_and_each_job_reaches_one(cluster, _admin):
    node, ports = start_node(cluster, 512)
    workers = waiting_workers(node, ports, 1100)

    equal(200, node.request("GET", "/health/live")[0], "the status of a probe")
    node.api("POST", "topics/jobs/records", {"records": [{"value": job} for job in range(100)]})
    expect_jobs_done(node, workers, 100)
    contains(node.request("GET", "/metrics")[1], f"millstream_memory_budget_bytes {512 * MIB}", 'used_bytes{purpose="connections"}')


@scenario
def a_script_and_a_lookup_table_wait_for_memory_and_lose_nothing(cluster, _admin):
    node, _ = start_node(cluster, 64)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    for table in ("customers", "suppliers"):
        create(node, table, 1, configs={"cleanup.policy": "compact"})
        for number in range(25):
            node.api("POST", f"topics/{table}/records", {"records": [{"key": f"c{number}", "value": "x" * 900_000}]})

    def send(topic, value):
        node.api("POST", f"topics/{topic}/records", {"records": [{"value": value}]})

    def await_results(topic, count):
        until_equal(count, lambda: len(node.api("GET", f"topics/{topic}/records?from=earliest")["records"]), f"the results in {topic}")

    def await_complaint(name):
        pipelines.wait(name, "names the budget", lambda status: "millstream.memory.bytes" in str(status))

    create(node, "coded", 1, wire.batch(b"1"))
    serde = cluster.directory / "serde.js"
    serde.write_text(HOARDING_SERDE)
    pipelines.command("wasm", "bind", "coded", "--value-serde", serde)

    # Only one of the scripts fits, so the idle one must give way.
    for name in ("first", "second"):
        pipelines.apply(HOARDER.replace("NAME", name))
        send(f"{name}-in", 1)
        await_results(f"{name}-out", 1)

    # The same holds for a script and a table.
    pipelines.apply(LOOKUP)
    send("orders", {"customer": "c24"})
    await_results("enriched-orders", 1)
    equal([(None, {"customer": "x" * 900_000}, None)], pipelines.read("enriched-orders")["enriched-orders"], "the result")

    pipelines.apply(LOOKUP.replace("enriched", "supplied").replace("customers", "suppliers"))
    await_complaint("supplied")
    pipelines.api("DELETE", "pipelines/enriched")
    await_results("supplied-orders", 1)

    send("first-in", 2)
    await_complaint("first")
    for read in ("records?from=earliest", "search?filter=value%3E0", "export", "export?values=true"):
        equal(503, node.request("GET", f"topics/coded/{read}")[0], f"the status of {read}")
    receive = ("POST", "queues/decoders/receive", {"topic": "coded"})
    until(lambda: str(node.request(*receive)), "the queue names the budget", lambda answer: "plugin_unavailable" in answer)

    pipelines.api("DELETE", "pipelines/supplied")
    await_results("first-out", 2)
    [job] = until(lambda: node.api(*receive)["records"], "the queue has its record")
    equal([25 << 20, 1], [job["value"], job["delivery_count"]], "the value and its deliveries")


@extended_scenario
def five_hundred_slow_consumers_with_the_default_budget(cluster, _admin):
    slow_consumers(cluster, budget_mib=None, count=500, growth_mib_max=256, seconds=20)


@extended_scenario
def a_consumer_stays_connected_while_its_socket_takes_nothing_for_over_a_minute(cluster, _admin):
    node, _ = start_node(cluster, 64)
    batch = large_batch()
    create(node, "backlog", PARTITIONS, batch)

    stalled = Crowd(Ports(node.port, node.http_port), Clients.slow_consumer, 1, "backlog", PARTITIONS, batch, True)
    time.sleep(70)
    assert all(stalled.finish())


@extended_scenario
def a_thousand_slow_streams_of_another_brokers_topic(cluster, admin):
    node, leader = cluster.form(combined=1, brokers=1, settings={"millstream.memory.bytes": 512 * MIB})
    topic = admin.create("remote", [leader.id])
    before = resident_mib(node)

    streams = Crowd(Ports(node.port, node.http_port), Clients.slow_stream, 1000, "remote", 100)
    until(lambda: node.request("GET", "/metrics")[1], "all streams are open", lambda text: re.search(r"streams\w* 1000\b", text))
    topic.append(large_batch())
    time.sleep(20)

    assert all(streams.finish())
    expect_growth_below(512, node, before)


def longest_round(stopped, work):
    """Repeats `work` until `stopped` is set, and returns the seconds that it took at most."""
    longest = 0
    while not stopped.wait(0.2):
        began = time.monotonic()
        work()
        longest = max(longest, time.monotonic() - began)
    return longest


def everything_at_once(cluster, has_tls):
    node, ports = start_node(cluster, 512, has_tls)
    batch = large_batch()
    create(node, "backlog", PARTITIONS, batch)
    create(node, "writes", 10)

    workers = waiting_workers(node, ports, 5000)
    streams = Crowd(ports, Clients.slow_stream, 1000, "backlog", 1)
    slow = Crowd(ports, Clients.slow_consumer, 500, "backlog", PARTITIONS, batch)
    producers = Crowd(ports, Clients.producer, 200, "writes", 10, batch, 8)
    fast, stopped, peaks, jobs = FastConsumer(ports, "writes", 10), threading.Event(), collections.Counter(), []

    def probe():
        equal([200, 200], [node.request("GET", f"/health/{kind}")[0] for kind in ("live", "ready")], "the probes")

    def catch_up():
        fast.read_to(sum(end_offset(node, "writes", partition) for partition in range(10)))

    def add_job():
        jobs.append(node.api("POST", "topics/jobs/records", {"records": [{"value": len(jobs)}]}))
        for name, purpose in purposes(node).items():
            peaks[name] = max(peaks[name], purpose["used_bytes"] // MIB)

    with concurrent.futures.ThreadPoolExecutor() as threads:
        rounds = {work.__name__: threads.submit(longest_round, stopped, work) for work in (probe, catch_up, add_job)}
        try:
            end = time.monotonic() + LOAD_SECONDS
            ten = Ten(Pipelines(cluster.directory, cluster.bootstrap, lambda: node), flights_one_in=1, parts=10)
            ten.apply()
            for _ in range(10):
                ten.write()
            ten.check()
            time.sleep(max(0, end - time.monotonic()))
        finally:
            stopped.set()
            print(f"the most MiB by purpose: {dict(peaks)}", flush=True)
        print("the longest rounds:", {name: f"{seconds.result():.2f} s" for name, seconds in rounds.items()})

    expect_all_read(fast, producers.finish(), BATCH_RECORDS)
    expect_jobs_done(node, workers, len(jobs))
    print(f"{fast.offsets.total()} records written and read, {len(jobs)} jobs, {sum(streams.finish())} events, {sum(slow.finish())} slow batches")
    print(f"peak resident memory: {resident_mib(node, 'VmHWM')} MiB", flush=True)
    assert resident_mib(node, "VmHWM") < 640


@extended_scenario
def all_loads_at_once_without_tls(cluster, _admin):
    everything_at_once(cluster, has_tls=False)


@extended_scenario
def all_loads_at_once_with_tls(cluster, _admin):
    everything_at_once(cluster, has_tls=True)

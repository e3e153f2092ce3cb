"""A sink puts each committed record into exactly one file, whatever the store answers and whichever process dies."""

import base64
import gzip
import json
import os
import random
import re
import signal
import ssl
import time

import duckdb

from tests.cluster.memory import MIB, await_release, compressed_batch, create, expect_growth_below, large_batch, resident_mib
from tests.cluster.pipeline_results import ONE_NODE, THREE_NODES
from tests.cluster.steps.file_sinks import (
    SESSION_TOKEN,
    FileSinks,
    MockBucket,
    files_in,
    lines_of,
    start,
    values_of,
    with_bucket,
    with_directory,
)
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.seaweedfs import seaweedfs
from tests.cluster.steps.security import Authority
from tests.cluster.steps.sinks import define_connections
from tests.cluster.workers import apache_kafka, expect_members
from tests.harness import strace
from tests.harness.cluster import until, until_equal
from tests.harness.manual import Page, Shell
from tests.harness.receiver import Receiver, Response

PARTITIONS = 3
NAME = re.compile(r"orders/date=(\d{4}-\d\d-\d\d)/[0-9a-f]{32}-0-\d+-(\d{20})\.jsonl\.gz")
DAY_MS = 86_400_000


def today():
    return time.strftime("%Y-%m-%d", time.gmtime())


def write_bytes(sinks, pairs, headers=()):
    def encoded(data):
        return None if data is None else base64.b64encode(data).decode()

    records = [{"key": encoded(key), "value": encoded(value), "headers": list(headers)} for key, value in pairs]
    sinks.api("POST", "topics/orders/records?key_format=base64&value_format=base64", {"records": records})


def export(sinks, topic):
    path = sinks.directory / f"{topic}.jsonl"
    sinks.command("topic", "export", topic, path, "--records")
    return path.read_bytes()


def restart(cluster):
    cluster.brokers[0].kill()
    cluster.start()


@scenario
def the_example_of_the_manual_gives_its_result(cluster, _admin):
    lake = cluster.directory / "lake"
    [node] = cluster.define(combined=1, settings=ONE_NODE)

    with Shell(cluster.directory, node) as shell, Page("docs/processing/files.md", shell) as page:
        command = node.command() + page.take("millstream serve").replace("/tmp/lake", str(lake)).split()[2:]
        node.command = lambda: command
        cluster.start()

        (shell.directory / "lake.yaml").write_text(page.block("# lake.yaml"))
        for words in ("apply lake.yaml", "o1:", "o2:"):
            page.run(words)
        shell.until(page.take("sink status"), lambda output: "2 delivered" in output)

        def without_times(text):
            return re.sub(r'"timestamp":\d+', "", text)

        equal(without_times(page.block('"o1"')), without_times(shell.run(page.take("gzip").replace("/tmp/lake", str(lake)))), "the lines")
        equal([("ada", 1200), ("bob", 15)], duckdb.sql(page.block("read_json").replace("/tmp/lake", str(lake))).fetchall(), "the rows")
        contains(shell.run("millstream connection list"), lake.as_uri())


@scenario
def a_silent_topic_gets_its_file_once_with_only_committed_records(cluster, _admin):
    sinks, lake = with_directory(cluster)
    first_day = today()
    sinks.create_lake(every="1h")
    sinks.writer.begin([Record("orders", 0, "aborted", 0)])
    sinks.writer.abort()
    sinks.settle("lake")

    # The day is that of the arrival, and not that of the timestamp.
    sinks.writer.write([Record("orders", 0, "a", 1, int(time.time() * 1000) - DAY_MS, is_stamped=True)])
    sinks.writer.begin([Record("orders", 0, "aborted", 0)])
    sinks.writer.abort()
    sinks.send_numbers(2, 3)
    sinks.writer.begin([Record("orders", 0, "open", 4)])
    status = sinks.wait_waiting(3)
    equal(("running", [], {}), (status["state"], status["faults"], files_in(lake)), "the state, the faults and the files")

    def plan():
        return sinks.api("GET", "topics/lake-changelog/latest?key=sink")["value"]["file"]

    before = plan()
    restart(cluster)
    sinks.wait_waiting(3)
    equal(before, plan(), "the plan, with the time from which `every` counts")

    sinks.create_lake(every="1s")
    sinks.wait("lake", "has written", lambda status: status["delivered"] == 3)
    [name] = files_in(lake)
    day, offset = NAME.fullmatch(name).groups()
    assert day in (first_day, today()), name
    equal(([1, 2, 3], 2), (values_of(files_in(lake)), int(offset)), "the values, and the offset in the name")

    sinks.writer.commit()
    restart(cluster)
    sinks.wait_counts(4)
    equal((2, [1, 2, 3, 4]), (len(files_in(lake)), values_of(files_in(lake))), "the number of files, and their values")


@scenario
def a_file_has_the_lines_of_an_export_and_gives_the_same_bytes_again(cluster, _admin):
    sinks, lake = with_directory(cluster)
    sinks.create_lake()
    values = [b'{"n": 1.50}', b" 1", b"null", b"", None, b"\xff\x00", b"\x07", 'a "Zürich"\n'.encode()]
    headers = [{"name": "a", "value": "b"}, {"name": "a", "value": None}, {"name": "", "name_base64": "/w==", "value_base64": "/g=="}]
    write_bytes(sinks, zip(reversed(values), values, strict=True), headers)
    sinks.wait_counts(len(values))

    [name] = files_in(lake)
    equal(export(sinks, "orders"), gzip.decompress((lake / name).read_bytes()), "the lines")
    sinks.command("topic", "create", "copy", "--partitions", "1")
    sinks.command("topic", "load", "copy", lake / name, "--records")
    equal(export(sinks, "orders"), export(sinks, "copy"), "the copy")

    write_bytes(sinks, [(None, rb'{"half an emoji":"\ud83d"}'), (None, b'{\r\n  "indented": true\r\n}\n')])
    sinks.wait_counts(len(values) + 2)
    equal({"indented": True}, values_of(files_in(lake))[-1], "a value that had several lines")
    query = f"SELECT count(*), count(value) FROM read_json('{lake}/orders/*/*.jsonl.gz', columns = {{value: 'JSON'}})"
    equal([(len(values) + 2, len(values) + 1)], duckdb.sql(query).fetchall(), "the records, and those that are no tombstones")


@scenario
def a_crash_at_each_step_of_an_upload_repeats_no_record(cluster, _admin):
    with with_bucket(cluster) as (sinks, bucket):
        sinks.create_lake()

        # The upload is lost. Later records are not in the range of its repeat.
        with bucket.holding("PUT") as held:
            sinks.send_numbers(0, 1)
            lost = held()
            sinks.send_numbers(2)
            cluster.brokers[0].kill()
        cluster.start()
        sinks.wait_counts(3)
        equal(lost.body, bucket.files()[min(bucket.files())], "the repeated file")

        # The upload succeeds, and the node dies before it learns that. Its successor dies while it reads the file.
        with bucket.holding("PUT") as held:
            sinks.send_numbers(3, 4)
            bucket.apply(held())
            cluster.brokers[0].kill()
        with bucket.holding("GET") as held:
            cluster.start()
            held()
            sinks.send_numbers(5)
            cluster.brokers[0].kill()
        cluster.start()
        sinks.wait_counts(6)

        # The upload reaches the store long after the node's death.
        with bucket.holding("PUT") as held:
            sinks.send_numbers(6)
            late = held()
            cluster.brokers[0].kill()
        cluster.start()
        sinks.wait_counts(7)
        equal(412, bucket.apply(late).status, "the answer to the late upload")
        equal((5, [*range(7)]), (len(bucket.files()), values_of(bucket.files())), "the number of files, and their values")


@scenario
def a_crash_leaves_no_half_file_in_a_directory(cluster, _admin):
    sinks, lake = with_directory(cluster)
    [node] = cluster.brokers
    contains(sinks.command("connection", "check", "lake"), lake.as_uri())
    sinks.create_lake()

    tracer = strace.Attached(node.process.pid, strace.kill_at("linkat", 1))
    sinks.send_numbers(0, 1)
    equal(-signal.SIGKILL, node.wait_exit(), "the end of the node")
    tracer.stop()
    drafts = lake / ".millstream-drafts"
    equal(({}, 1), (files_in(lake), len(os.listdir(drafts))), "the files, and the number of drafts")

    cluster.start(node)
    sinks.wait_counts(2)
    equal(([0, 1], []), (values_of(files_in(lake)), os.listdir(drafts)), "the values and the drafts")


@scenario
def an_outage_makes_no_dead_letters_and_delays_no_command(cluster, _admin):
    with with_bucket(cluster) as (sinks, bucket):
        sinks.create_lake()
        with bucket.stopped():
            sinks.send_numbers(0, 1, 2)
            contains(sinks.wait_for_fault("lake", "processor_retrying", "warnings"), "cannot connect")
            contains(sinks.command("connection", "check", "lake", code=1), "cannot connect")
            sinks.command("sink", "skip", "lake", "--partition", "0")
            sinks.wait("lake", "has skipped", lambda status: status["rejected"] == 1)
            bucket.on_file = lambda _request: Response(403, f"<Error><Code>ExpiredToken</Code><Token>{SESSION_TOKEN}</Token></Error>")

        status = sinks.wait("lake", "is refused", lambda status: any(attempt["status"] == 403 for attempt in status["attempts"]))
        contains(json.dumps(status), "answers 403 ExpiredToken")
        assert SESSION_TOKEN not in json.dumps(status) + cluster.brokers[0].log()

        with bucket.holding("PUT") as held:
            held()
            sinks.command("sink", "pause", "lake")
            sinks.wait("lake", "is paused", lambda status: [task["state"] for task in status["tasks"]] == ["paused"])
            await_release(cluster.brokers[0], "caches")

        # The store writes the file, and closes the socket without an answer.
        bucket.on_file = lambda request: None if (response := bucket.apply(request)).status == 200 and request.method == "PUT" else response
        sinks.command("sink", "resume", "lake")
        status = sinks.wait_counts(2, rejected=1)
        equal(([1, 2], []), (values_of(bucket.files()), status["faults"]), "the values and the faults")

        contains(sinks.command("sink", "redrive", "lake"), "1 dead letter sent again")
        sinks.wait_counts(3, rejected=1)
        equal([1, 2, 0], values_of(bucket.files()), "the values")


@scenario
def a_file_of_the_same_name_is_compared_with_the_topic(cluster, _admin):
    sinks, lake = with_directory(cluster)
    sinks.create_lake()
    sinks.send_numbers(0, 1, 2)
    sinks.wait_counts(3)
    [first] = files_in(lake)
    lines = gzip.decompress((lake / first).read_bytes()).splitlines(keepends=True)
    sinks.send_numbers(3)
    sinks.wait_counts(4)

    twin = {"sinks": {"twin": {"from": "orders", "start": "latest", "files": {"connection": "lake", "prefix": "orders"}}}}
    contains(sinks.command("apply", sinks.save(json.dumps(twin)), code=1), "sink lake already writes orders")

    def apply_again():
        sinks.command("sink", "delete", "lake", "--yes")
        sinks.create_lake()

    # The new sink plans one file for all records, and finds a shorter one.
    sinks.send_numbers(4)
    apply_again()
    sinks.wait_counts(5)
    equal([*range(5)], values_of(files_in(lake)), "the values")

    for content, cause in [(b"junk", "not a complete file"), (gzip.compress(lines[0].replace(b"key0", b"else")), "another record at offset 0")]:
        (lake / first).write_bytes(content)
        apply_again()
        until(lambda: sinks.wait_for_fault("lake", "processor_failed"), "the sink has stopped", lambda detail, cause=cause: cause in detail)
        equal(0, sinks.status("lake")["delivered"], "the deliveries")

    (lake / first).write_bytes(gzip.compress(lines[0] + lines[2]))
    sinks.command("sink", "resume", "lake")
    sinks.wait_counts(4, rejected=1)
    [(key, reason)] = sinks.letters("lake")
    equal(("key1", [0, 2, 3, 4]), (key, values_of(files_in(lake))), "the dead letter and the values")
    contains(reason, "already there")


@scenario
def a_record_that_cannot_be_decoded_is_one_dead_letter_also_after_a_crash(cluster, _admin):
    with with_bucket(cluster) as (sinks, bucket):
        sinks.create_lake()
        schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}
        schema_id = json.loads(cluster.brokers[0].request("POST", "/subjects/orders-value/versions", {"schema": json.dumps(schema)})[1])["id"]
        good, bad = (b"\0" + schema_id.to_bytes(4) + body for body in (b"\x0e", b"\x80"))

        # More than one commit takes.
        with bucket.holding("PUT") as held:
            write_bytes(sinks, [(b"first", bad), (b"a", good), (b"second", bad), (b"b", good), *[(b"more", bad)] * 1100, (b"c", good)])
            bucket.apply(held())
            cluster.brokers[0].kill()
        cluster.start()

        sinks.wait_counts(3, rejected=1102)
        equal([(key, {"id": 7}) for key in "abc"], [(line["key"], line["value"]) for line in lines_of(bucket.files())], "the lines")
        letters = sinks.command("topic", "consume", "lake-dead-letter", "--exit", "-f", "%k\\n").split()
        equal(["first", "second", *["more"] * 1100], letters, "the dead letters")


@scenario
def compaction_between_an_upload_and_its_repeat_changes_nothing(cluster, _admin):
    with with_bucket(cluster, {"log.cleaner.backoff.ms": 50}) as (sinks, bucket):
        sinks.create_lake(configs={"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0})
        sinks.command("sink", "pause", "lake")
        sinks.wait("lake", "is paused", lambda status: [task["state"] for task in status["tasks"]] == ["paused"])
        write_bytes(sinks, [(b"a", b"0"), (b"b", b"1")])

        with bucket.holding("PUT") as held:
            sinks.command("sink", "resume", "lake")
            bucket.apply(held())
            write_bytes(sinks, [(b"a", b"2")])
            expected = [0, 1, 2]

            def roll_and_read():
                expected.append(len(expected))
                write_bytes(sinks, [(f"key{expected[-1]}".encode(), str(expected[-1]).encode())])
                return sinks.api("GET", "topics/orders/records?from=earliest")["records"][0]["offset"]

            until_equal(1, roll_and_read, "the first offset after compaction")
            cluster.brokers[0].kill()
        cluster.start()

        sinks.wait_counts(len(expected))
        equal(expected, values_of(bucket.files()), "the values")


@scenario
def a_sink_that_retention_overtakes_stops_until_it_is_told_to_skip(cluster, _admin):
    with with_bucket(cluster) as (sinks, bucket):
        sinks.create_lake()
        with bucket.holding("PUT") as held:
            sinks.send_numbers(*range(5))
            held()
            sinks.api("DELETE", "topics/orders/records", {"partitions": [{"partition": 0, "before": 3}]})

        contains(sinks.wait_for_fault("lake", "processor_failed"), "the offsets 0 to 2 of orders-0 were deleted")
        sinks.command("sink", "skip", "lake")
        sinks.wait_counts(2)
        equal([3, 4], values_of(bucket.files()), "the values")
        contains(sinks.wait_for_fault("lake", "deleted_unread", "warnings"), "3 offsets")


@scenario
def a_full_file_does_not_wait_for_its_time(cluster, _admin):
    sinks, lake = with_directory(cluster)
    create(cluster.brokers[0], "orders", 1, compressed_batch(), copies=64)
    sinks.create_lake(every="1h")

    status = sinks.wait("lake", "has written", lambda status: status["delivered"] > 0)
    sinks.wait_waiting(64_000 - status["delivered"])
    [text] = map(gzip.decompress, files_in(lake).values())
    equal((64, status["delivered"]), (len(text) // MIB, text.count(b"\n")), "the MiB and the lines of the file")


@scenario
def a_bucket_needs_complete_settings_and_a_trusted_certificate(cluster, _admin):
    authority = Authority(cluster.directory / "authority")
    authority.issue("lake")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority["lake.pem"], authority["lake.key"])

    with MockBucket(context) as bucket, Receiver() as elsewhere:
        os.environ |= {"AWS_ACCESS_KEY_ID": "ambient", "AWS_SECRET_ACCESS_KEY": "ambient"}
        for name in ("ENDPOINT", "ENDPOINT_URL", "METADATA_ENDPOINT", "CONTAINER_CREDENTIALS_FULL_URI"):
            os.environ[f"AWS_{name}"] = elsewhere.url
        keys = bucket.keys()
        incomplete = {key: value for key, value in keys.items() if key != "lake.access.key.id"}
        [node] = cluster.define(combined=1, settings=ONE_NODE | define_connections(cluster, incomplete))
        assert node.launch().wait_exit() != 0
        contains(node.log(), "lake.access.key.id is missing")

        stranger = {key.replace("lake.", "stranger."): value for key, value in keys.items()}
        keys |= {"lake.ssl.truststore.type": "PEM", "lake.ssl.truststore.location": authority["ca.pem"], "crm.url": elsewhere.url}
        define_connections(cluster, keys | stranger)
        cluster.start()
        sinks = FileSinks(cluster.directory, cluster.bootstrap, lambda: node)
        contains(sinks.command("connection", "check", "stranger", code=1), "certificate")
        contains(sinks.command("connection", "check", "lake"), "connected to s3://bucket/lake")

        text = "topics: { orders: {} }\nsinks:\n  lake: { from: orders, files: { connection: crm } }\n"
        contains(sinks.command("apply", sinks.save(text), code=1), "an s3 or file URL")
        assert all("Credential=id/" in request.headers["authorization"] for request in bucket.requests)
        equal([], elsewhere.requests, "the requests to the addresses of the environment")


class Orders:
    """Numbered orders in several partitions, between aborted ones."""

    PER_ROUND = 300

    def __init__(self, sinks):
        self.sinks, self.count = sinks, 0
        sinks.create_lake(partitions=PARTITIONS)

    def write(self):
        self.sinks.writer.begin([Record("orders", partition, None, -1) for partition in range(PARTITIONS)])
        self.sinks.writer.abort()
        numbers = range(self.count, self.count + self.PER_ROUND)
        self.sinks.writer.write([Record("orders", number % PARTITIONS, None, number) for number in numbers])
        self.count = numbers.stop

    def check(self, read_files):
        self.sinks.wait_counts(self.count)
        equal([*range(self.count)], sorted(values_of(read_files())), "the values")


@extended_scenario
def workers_beside_kafka_share_a_directory(cluster, _admin):
    lake = cluster.directory / "lake"
    with apache_kafka(cluster) as kafka:
        workers = [cluster.add_worker(kafka.bootstrap) for _ in range(2)]
        for worker in workers:
            worker.settings |= define_connections(cluster, {"lake.url": lake.as_uri()})
            worker.start()
        expect_members(cluster)

        orders = Orders(FileSinks(cluster.directory, kafka.bootstrap, lambda: cluster.workers[0]))
        orders.write()
        orders.check(lambda: files_in(lake))
        orders.write()
        workers[1].kill()
        orders.write()
        orders.check(lambda: files_in(lake))


@extended_scenario
def seaweedfs_gets_each_record_once_while_nodes_are_killed(cluster, _admin):
    with seaweedfs(cluster.directory / "seaweedfs") as store:
        store.create_bucket("bucket")
        wrong = store.keys("wrong", "s3://bucket") | {"wrong.secret.access.key": "hunter2"}
        sinks = start(cluster, store.keys("lake", "s3://bucket/lake") | wrong, THREE_NODES, nodes=3)
        contains(sinks.command("connection", "check", "wrong", code=1), "403 SignatureDoesNotMatch")

        orders = Orders(sinks)
        for _ in range(10):
            orders.write()
            # The files are due within a second, so this is around the time of their upload.
            time.sleep(random.uniform(0, 1.2))
            node = random.choice(cluster.brokers)
            node.kill()
            orders.write()
            node.start().wait_caught_up()
        orders.check(lambda: store.objects("bucket/lake/orders"))

        # The new sink finds every name taken.
        files = store.objects("bucket/lake/orders")
        sinks.command("sink", "delete", "lake", "--yes")
        sinks.create_lake(partitions=PARTITIONS)
        sinks.wait_counts(orders.count)
        equal(sorted(files), sorted(store.objects("bucket/lake/orders")), "the names")


@extended_scenario
def the_backlog_of_many_partitions_stays_within_the_memory_budget(cluster, _admin):
    sinks, lake = with_directory(cluster, {"millstream.memory.bytes": 128 * MIB})
    [node] = cluster.brokers
    create(node, "orders", 40, large_batch(), copies=8)
    before_mib = resident_mib(node, "VmHWM")
    sinks.create_lake(partitions=40)

    sinks.wait_counts(320_000)
    expect_growth_below(128, node, before_mib)
    await_release(node, "caches")
    query = f"""SELECT count(*), count(DISTINCT (partition, "offset")) FROM read_json('{lake}/orders/*/*.jsonl.gz')"""
    equal([(320_000, 320_000)], duckdb.sql(query).fetchall(), "the lines, and the different ones")


@extended_scenario
def a_sink_is_blocked_by_an_outage_and_not_by_waiting_for_its_time(cluster, _admin):
    with with_bucket(cluster) as (sinks, bucket), bucket.stopped():
        sinks.create_lake()
        patient = {"from": "orders", "start": "earliest", "files": {"connection": "lake", "every": "1h"}}
        sinks.apply(json.dumps({"sinks": {"patient": patient}}))
        sinks.send_numbers(0)

        contains(sinks.wait_for_fault("lake", "sink_blocked"), "cannot connect")
        status = sinks.status("patient")
        equal(("running", [], []), (status["state"], status["faults"], status["warnings"]), "the state, the faults and the warnings")

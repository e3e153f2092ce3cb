"""Senders that know only a URL write through `ingest`. They look at nothing but the status, so 2xx must mean stored."""

import concurrent.futures
import contextlib
import datetime
import gzip
import itertools
import json
import os
import subprocess
import threading

import requests
from cloudevents.core.bindings import http as http_binding
from cloudevents.core.bindings import kafka as kafka_binding
from cloudevents.core.v1.event import CloudEvent

from tests.cluster.steps.scenario import equal, extended_scenario, scenario
from tests.cluster.steps.security import run
from tests.cluster.steps.topic import Topic
from tests.cluster.steps.transaction import STATE_TOPIC
from tests.cluster.workers import committed
from tests.harness import server as harness
from tests.harness.cluster import until, until_equal

SETTINGS = {"transaction.state.log.num.partitions": 3}
ALL_IN_SYNC = {"min.insync.replicas": 3}
# Covers a failover, and then the timeout of the killed node's transactions.
RETRY_SECONDS_MAX = 180
ORDER = {"id": 7, "note": "größe=M & 100% wool+silk", "total": 19.99}
FETCH = "fetch(process.argv[1], {method: 'POST', body: process.argv[2]}).then(({ok}) => process.exit(ok ? 0 : 1))"
SYSLOG_NG = harness.TESTS / ".cache/syslog-ng/unpacked/usr"
# The options of the `http` destination for each topic.
SYSLOG_DESTINATIONS = {
    "plain": 'url("{}")',
    "batched": 'url("{}") batch-lines(25)',
    "formatted": 'url("{}") batch-lines(25) body("$(format-json text=$MESSAGE)")',
}


def ingest_url(node, name):
    return f"{node.http}/api/v1/topics/{name}/ingest"


def post(url, **options):
    with requests.Session() as session:
        session.trust_env = False
        return session.post(url, timeout=RETRY_SECONDS_MAX, **options)


@scenario
def everyday_senders_need_only_the_url(cluster, admin):
    (node,) = cluster.form(combined=1)
    topic = admin.create("orders", [1])
    url = ingest_url(node, topic.name)
    text = json.dumps(ORDER, ensure_ascii=False)
    curl = ["curl", "--fail", "--noproxy", "*", url]
    form = {name: str(value) for name, value in ORDER.items()}
    table = cluster.directory / "orders.csv"
    table.write_text(f"{','.join(form)}\n{','.join(form.values())}\n", "utf-8")
    senders = {
        "curl -d": (lambda: run(*curl, "-d", text), [ORDER]),
        "curl -d with a form": (lambda: run(*curl, "-d", "id=7", "-d", "city=Oslo"), [{"id": "7", "city": "Oslo"}]),
        "curl -F": (lambda: run(*curl, "-F", f"file=@{table}"), [ORDER]),
        "curl -F with fields": (lambda: run(*curl, "-F", f"note={ORDER['note']}"), [{"note": ORDER["note"]}]),
        "requests with a file": (lambda: post(url, files={"file": gzip.compress(text.encode())}).raise_for_status(), [ORDER]),
        "requests with a format": (lambda: post(f"{url}?format=csv", files={"f": (None, table.read_bytes())}).raise_for_status(), [ORDER]),
        "fetch": (lambda: run("node", "--eval", FETCH, url, text), [ORDER]),
        "fetch with an array": (lambda: run("node", "--eval", FETCH, url, f"[{text}, {text}]"), [ORDER] * 2),
        "requests": (lambda: post(url, json=ORDER).raise_for_status(), [ORDER]),
        "requests without a type": (lambda: post(url, data=json.dumps(ORDER, indent=2)).raise_for_status(), [ORDER]),
        "requests with a form": (lambda: post(url, data=ORDER).raise_for_status(), [form]),
        "requests in chunks": (lambda: post(url, data=iter([f"{text}\n".encode()] * 3)).raise_for_status(), [ORDER] * 3),
    }

    for name, (send, expected) in senders.items():
        start = topic.offset()
        send()
        equal(expected, [json.loads(value) for value in topic.read()[start:]], f"the records of {name}")


@scenario
def the_cloudevents_sdk_reads_from_kafka_what_it_has_posted(cluster, admin):
    (node,) = cluster.form(combined=1)
    admin.create("events", [1])
    attributes = {"type": "order.placed", "source": "/shop", "subject": "größe M", "partitionkey": "DE"}
    attributes |= {"specversion": "1.0", "time": datetime.datetime.now(datetime.UTC)}
    payloads = {"application/json": ORDER, "text/plain": "two\nlines", "image/jpeg": b"\xff\xd8\x00\n\xff"}

    events = []
    for encode in (http_binding.to_binary_event, http_binding.to_structured_event):
        for content_type, data in payloads.items():
            events.append(CloudEvent({**attributes, "id": str(len(events)), "datacontenttype": content_type}, data))
            message = encode(events[-1])
            response = post(ingest_url(node, "events"), headers=message.headers, data=message.body)
            equal(200, response.status_code, f"the status of {response.text}")

    for sent, record in zip(events, committed(node, "events"), strict=True):
        read = kafka_binding.from_kafka_event(kafka_binding.KafkaMessage(dict(record.headers()), record.key(), record.value()))
        equal((b"DE", sent.get_attributes(), sent.get_data()), (record.key(), read.get_attributes(), read.get_data()), "the event")


class Sender:
    """Posts one batch after the other. It repeats a batch until it gets 2xx, and tries the next node if one is down."""

    def __init__(self, name, urls, has_keys):
        self.name = name
        self.urls = itertools.cycle(urls)
        self.url = next(self.urls)
        self.has_keys = has_keys
        self.acknowledged = []
        self.refusals = 0

    def run(self, finishing):
        while not finishing.is_set():
            batch = [f"{self.name} {len(self.acknowledged) + index}" for index in range(3)]
            until(lambda: self._attempt(batch), f"{batch} is written", seconds=RETRY_SECONDS_MAX)
            self.acknowledged += batch

    def _attempt(self, batch):
        headers = {"idempotency-key": batch[0].replace(" ", "-")} if self.has_keys else {}
        try:
            response = post(self.url, data="\n".join(batch), headers=headers)
        except requests.RequestException:
            self.url = next(self.urls)
            return False

        if response.status_code != 200:
            # Senders drop a batch after a 4xx.
            assert response.status_code == 503 and response.headers["retry-after"].isdigit(), response.text
            self.refusals += 1
        return response.status_code == 200


@contextlib.contextmanager
def sending(senders):
    """Yields a function that waits until a count has grown for each sender."""
    finishing = threading.Event()
    pool = concurrent.futures.ThreadPoolExecutor(len(senders))
    runs = [pool.submit(sender.run, finishing) for sender in senders]

    def wait_for_more(what, count):
        for sender, running, before in zip(senders, runs, [count(sender) for sender in senders]):
            until(lambda: running.done() or count(sender) > before, f"{sender.name} has more {what}", seconds=RETRY_SECONDS_MAX)
            if running.done():
                running.result()

    try:
        yield wait_for_more
    finally:
        finishing.set()
    for running in runs:
        running.result()


@scenario
def what_got_2xx_is_stored_through_a_kill_and_an_outage(cluster, admin):
    nodes = cluster.form(combined=3, settings=SETTINGS)
    topic = admin.create("events", [1, 2, 3], configs=ALL_IN_SYNC)
    urls = [ingest_url(node, topic.name) for node in nodes]
    # Half of them begin at the leader, which is killed.
    senders = [
        Sender(f"{kind}-{first}", urls[first:], has_keys=kind == "keyed") for kind in ("plain", "keyed") for first in (0, 1)
    ]

    with sending(senders) as wait_for_more:
        wait_for_more("records", lambda sender: len(sender.acknowledged))
        for name in (STATE_TOPIC, "__millstream_requests"):
            Topic(cluster, name).wait_in_sync()

        nodes[0].kill()
        topic.expect(isr={2, 3})
        wait_for_more("refusals", lambda sender: sender.refusals)

        cluster.start()
        wait_for_more("records", lambda sender: len(sender.acknowledged))

    until(lambda: not topic.has_open_transaction(), "all transactions have ended", seconds=RETRY_SECONDS_MAX)
    stored = topic.read_committed()
    for sender in senders:
        own = [value for value in stored if value.startswith(sender.name)]
        equal(sender.acknowledged, own if sender.has_keys else list(dict.fromkeys(own)), f"the records of {sender.name}")


@contextlib.contextmanager
def syslog_ng(directory, node):
    """Yields the file that syslog-ng follows, and the one with its own messages."""
    run(harness.TESTS / "setup", "syslog-ng")
    source = directory / "application.log"
    source.touch()
    destinations = " ".join(f"http({options.format(ingest_url(node, name))});" for name, options in SYSLOG_DESTINATIONS.items())
    (directory / "syslog-ng.cfgfile").write_text(f"""@version: current
        options {{ time-reopen(1); use-dns(no); dns-cache(no); }};
        log {{ source {{ file("{source}" flags(no-parse)); }}; destination {{ {destinations} }}; flags(flow-control); }};
    """)

    modules = next(SYSLOG_NG.glob("lib/syslog-ng/*/libhttp.so")).parent
    command = [SYSLOG_NG / "sbin/syslog-ng", "--foreground", "--stderr", "--no-caps", f"--module-path={modules}"]
    command += [f"--{name}={directory}/syslog-ng.{name}" for name in ("cfgfile", "persist-file", "pidfile", "control")]
    libraries = {str(library.parent) for library in SYSLOG_NG.parent.rglob("*.so.*")}
    messages = directory / "syslog-ng.log"
    with messages.open("w") as errors:
        process = subprocess.Popen(command, stderr=errors, env={"LD_LIBRARY_PATH": os.pathsep.join(libraries)})

    try:
        yield source, messages
    except Exception as error:
        error.add_note(messages.read_text()[-3000:])
        raise
    finally:
        process.kill()
        process.wait()


def log_lines(numbers):
    """Lines as programs log them. Some begin like JSON, a form or a table."""
    patterns = [
        "Accepted publickey for jürgen from 192.0.2.1 port {}",
        "[{}.000123] eth0: link is up",
        "[INFO] job {} is 100% done",
        'level=warn msg="slow query" id={}',
        "{} rows, 3 skipped, 0 failed",
        '192.0.2.1 - - "GET /?page={}&size=10 HTTP/1.1" 200',
    ]
    return [patterns[number % len(patterns)].format(number) for number in numbers]


@extended_scenario
def syslog_ng_loses_no_line_in_a_kill_and_an_outage(cluster, admin):
    first, second, _ = cluster.form(combined=3)
    topics = [admin.create(name, [1, 2, 3], configs=ALL_IN_SYNC) for name in SYSLOG_DESTINATIONS]
    lines = []

    def log_more():
        added = log_lines(range(len(lines), len(lines) + 60))
        lines.extend(added)
        with source.open("a") as file:
            file.writelines(f"{line}\n" for line in added)

    def stored(topic):
        values = dict.fromkeys(topic.read())
        return [json.loads(value)["text"] if topic.name == "formatted" else value for value in values]

    def expect_all_stored():
        for topic in topics:
            until_equal(lines, lambda: stored(topic), f"the content of {topic.name}")

    with syslog_ng(cluster.directory, first) as (source, messages):
        log_more()
        expect_all_stored()

        before = topics[0].offset()
        log_more()
        until(lambda: topics[0].offset() > before, "syslog-ng is sending")
        first.kill()
        cluster.start()
        expect_all_stored()

        second.kill()
        start = len(messages.read_text())
        log_more()
        until(lambda: "status_code='503'" in messages.read_text()[start:], "a refusal", seconds=RETRY_SECONDS_MAX)
        cluster.start()
        expect_all_stored()

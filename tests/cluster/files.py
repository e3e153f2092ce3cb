"""Files go in and out with the least rights on a secured cluster, and through a worker beside Apache Kafka."""

import gzip
import json
import subprocess

from tests.cluster.senders import ingest_url, post
from tests.cluster.steps.scenario import contains, equal, java_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.cluster.workers import apache_kafka, committed, start_workers
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until, until_equal
from tests.harness.manual import Page, Shell

HEADER = "at,shop,amount\n"
ROWS = "2025-03-01T10:00:00Z,Oslo,8.5\n2025-03-02T10:00:00Z,Rome,30\n"
CSV = {"content-type": "text/csv"}
INGEST = "topics/sales/ingest?key=shop&time=at"
LOAD = "topic load sales sales.csv --key shop --time at --sort"
DENIED = "authoriz"


class Account:
    """A new user who runs commands in the cluster's directory, and calls the HTTP API of the last node."""

    def __init__(self, secured, name, *rights):
        user = secured.add_user(name, *rights)
        self.secured = secured
        self.https = secured.nodes[-1].https(user)
        self.file = secured.directory / f"{name}.properties"
        settings = {"security.protocol": "SASL_SSL", "ssl.ca.location": secured.directory / "ca.pem"}
        self.file.write_text("".join(f"{key}={value}\n" for key, value in (settings | user.sasl("SCRAM-SHA-512")).items()))

    def run(self, words, code=0):
        command = [harness.binary().resolve(), "--bootstrap", self.secured.bootstrap, "--command-config", self.file]
        environment = {"MILLSTREAM_URL": f"https://{self.https.host}:{self.https.port}"}
        done = subprocess.run(
            command + words.split(), cwd=self.secured.directory, env=environment, capture_output=True, text=True, timeout=3 * WAIT_SECONDS
        )
        equal(code, done.returncode, f"the exit code of `{words}`, which printed {done.stderr}")
        return done.stdout + done.stderr

    def exported(self):
        file = self.secured.directory / "exported.csv"
        file.unlink(missing_ok=True)
        self.run(f"topic export sales {file.name}")
        return file.read_text("utf-8-sig").replace('"', "")


@scenario
def loading_needs_write_and_exporting_needs_read(cluster, _admin):
    cluster.settings["transaction.state.log.num.partitions"] = 3
    secured = Secured(cluster, 3)
    creator = Account(secured, "creator", "--operation Create --topic sales", "--operation Write --topic sales")
    writer = Account(secured, "writer", "--operation Write --topic sales")
    reader = Account(secured, "reader", "--operation Read --topic sales")
    stranger = Account(secured, "stranger")
    (secured.directory / "sales.csv").write_text(HEADER + ROWS)
    secured.settle()

    contains(writer.run(LOAD, code=1).lower(), DENIED)
    creator.run(LOAD)
    secured.settle()

    equal(401, secured.nodes[0].https().status("POST", INGEST, HEADER + ROWS, CSV), "the status without a login")
    for account in (reader, stranger):
        expect_no_writes(account)
    for account in (writer, stranger):
        expect_no_reads(account)

    writer.run(LOAD)
    keyed = CSV | {"idempotency-key": "march"}
    # The first key creates internal topics, which can outlast a request.
    until_equal(200, lambda: writer.https.status("POST", INGEST, HEADER + ROWS, keyed), "the status with a key")
    for headers in (keyed, CSV):
        status, text = writer.https.request("POST", INGEST, HEADER + ROWS, headers)
        equal((200, 2), (status, json.loads(text).get("written")), f"the result of {text}")
    equal(403, reader.https.status("POST", INGEST, HEADER + ROWS, keyed), "the status with another user's key")

    until_equal(HEADER + ROWS * 4, reader.exported, "the export")
    equal(30, json.loads(reader.run("topic get sales Rome"))["amount"], "the latest amount")


def expect_no_writes(account):
    contains(account.run(LOAD, code=1).lower(), DENIED)
    for query, headers in (("", {}), ("&on_error=skip", {}), ("&dry_run=true", {}), ("", {"idempotency-key": "denied"})):
        equal(403, account.https.status("POST", INGEST + query, HEADER + ROWS, CSV | headers), f"the status with {query}{headers}")


def expect_no_reads(account):
    for words in ("topic export sales denied.csv", "topic get sales Rome"):
        contains(account.run(words, code=1).lower(), DENIED)
    equal([], list(account.secured.directory.glob("*denied*")), "the files of a refused export")


@java_scenario
def the_tutorial_and_safe_retries_work_on_a_worker(cluster, _admin):
    with apache_kafka(cluster, {"group.initial.rebalance.delay.ms": 0}) as kafka:
        (worker,) = start_workers(cluster, kafka, 1)
        with Shell(cluster.directory, worker) as shell, Page("docs/start/tutorial.md", shell) as page:
            page.run_all()

        # Kafka would create the topic if the worker let it.
        url = ingest_url(worker, "uploads")
        body = gzip.compress((HEADER + ROWS).encode())
        equal(404, post(url, data=body, headers=CSV).status_code, "the status for a missing topic")

        worker.api("POST", "topics", {"name": "uploads", "partitions": 1})
        for _ in range(2):
            until(lambda: post(url, data=body, headers=CSV | {"idempotency-key": "march"}).ok, "the file is written")
        post(url, json={"shop": "last"}).raise_for_status()

        def shops():
            return [json.loads(record.value())["shop"] for record in committed(kafka, "uploads")]

        until_equal(["Oslo", "Rome", "last"], shops, "the list of shops")

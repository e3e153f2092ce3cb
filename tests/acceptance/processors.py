#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Windowed processors in a node: restarts, kill -9, lost stores, poison rows, pauses, new versions, deletions.

The test writes module and deployment records directly, bypassing the gateway, and reads the results from topics. The
modules are the examples in plugins/, built by `cargo xtask plugins`.

    processors.py [--only NAME] [--keep]
"""

import argparse
import collections
import hashlib
import itertools
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

from tests.acceptance import acknowledged
from tests.harness import server as harness

MODULES_TOPIC = "__millstream_plugins"
DEPLOYMENTS_TOPIC = "__millstream_deployments"
PIECE_BYTES = 512 << 10
WAIT_SECONDS = 60
MINUTE = 60_000
# The start of a minute; windows of a minute begin here.
START = 1_700_000_040_000


def plugins_folder():
    named = os.environ.get("PLUGINS_FOLDER")
    return pathlib.Path(named) if named else harness.ROOT / "target" / "plugins"


class Node:
    """A node under test and its clients."""

    def __init__(self, directory):
        self.server = harness.Millstream(directory)
        self.server.start()
        self.created = set()
        self.connect()
        compacted = {"cleanup.policy": "compact"}
        self.create(MODULES_TOPIC, 1, compacted)
        self.create(DEPLOYMENTS_TOPIC, 1, compacted)

    def connect(self):
        """Creates new clients without cached state."""
        self.admin = AdminClient({"bootstrap.servers": self.server.bootstrap, "logger": acknowledged.quiet_logger()})
        # Only this client id may write modules and deployments.
        settings = {"client.id": "millstream", "acks": "all", "linger.ms": 2, "logger": acknowledged.quiet_logger()}
        self.producer = Producer({"bootstrap.servers": self.server.bootstrap, **settings})

    @property
    def stores(self):
        return self.server.data_directory / "stores"

    @property
    def modules(self):
        return self.server.data_directory / "modules"

    def create(self, topic, partitions, configs=None):
        # Rows have old timestamps, so retention by time would delete them.
        configs = {"retention.ms": "-1", **(configs or {})}
        new = NewTopic(topic, num_partitions=partitions, replication_factor=1, config=configs)
        self.admin.create_topics([new])[topic].result(WAIT_SECONDS)
        self.created.add(topic)

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result(WAIT_SECONDS)

    def trim(self, topic, offset):
        """Deletes the records below an offset."""
        self.connect()
        partition = TopicPartition(topic, 0, offset)
        self.admin.delete_records([partition])[partition].result(WAIT_SECONDS)

    def send(self, topic, rows, partition=0):
        """Produces (key, value) or (key, value, timestamp) rows and waits for their acknowledgement."""
        failed = []
        for row in rows:
            key, value, *rest = row
            timestamp = rest[0] if rest else START
            self.producer.produce(
                topic, value, key, partition, timestamp=timestamp, headers=[("h", b"1")],
                on_delivery=lambda error, _: failed.append(error) if error else None,
            )
            self.producer.poll(0)
        assert self.producer.flush(WAIT_SECONDS) == 0 and not failed, failed

    def upload(self, name):
        """Writes the records of an example module and returns its digest."""
        data = (plugins_folder() / f"{name}.wasm").read_bytes()
        digest = hashlib.sha256(data).hexdigest()
        pieces = [data[at : at + PIECE_BYTES] for at in range(0, len(data), PIECE_BYTES)]
        rows = [(f"{digest}/{number:06}", piece) for number, piece in enumerate(pieces)]
        rows.append((digest, json.dumps({"size_bytes": len(data), "pieces": len(pieces)})))
        self.send(MODULES_TOPIC, rows)
        return digest

    def deploy(self, name, topics=True, **changes):
        """Deploys a row count in one-minute windows. `changes` overrides fields."""
        deployment = {
            "version": 1, "module": changes.pop("module"), "input": f"{name}-in", "from": "earliest",
            "output": f"{name}-out", "window": {"type": "tumbling", "size_ms": MINUTE, "grace_ms": 0},
            "emit": "update", "config": {"aggregate": "count"}, "paused": False, **changes,
        }
        if topics:
            self.create(f"{name}-changelog", 1, {"cleanup.policy": "compact", "max.message.bytes": str(4 << 20)})
            for topic in {f"{name}-dead-letter", f"{name}-out"} - self.created:
                self.create(topic, 1)
        self.send(DEPLOYMENTS_TOPIC, [(f"processor/{name}", json.dumps(deployment))])
        return deployment

    def redeploy(self, name, deployment, **changes):
        deployment.update(changes)
        self.send(DEPLOYMENTS_TOPIC, [(f"processor/{name}", json.dumps(deployment))])

    def await_status(self, name, **expected):
        """Waits until the processor's first task has the expected fields, and returns the processor's status."""
        path = f"/api/v1/processors/{name}/status"

        def holds():
            return any(expected.items() <= task.items() for task in self.server.api("GET", path)["tasks"][:1])

        harness.wait_for(holds, f"{name} has {expected}", WAIT_SECONDS)
        return self.server.api("GET", path)

    def undeploy(self, name):
        self.send(DEPLOYMENTS_TOPIC, [(f"processor/{name}", None)])

    def read(self, topic, partitions=1):
        """Everything in a topic."""
        settings = {"group.id": "reader", "enable.auto.commit": False, "logger": acknowledged.quiet_logger()}
        consumer = Consumer({"bootstrap.servers": self.server.bootstrap, **settings})
        found = []
        try:
            for partition in range(partitions):
                low, high = consumer.get_watermark_offsets(TopicPartition(topic, partition), WAIT_SECONDS)
                consumer.assign([TopicPartition(topic, partition, low)])
                while low < high:
                    message = consumer.poll(WAIT_SECONDS)
                    assert message is not None, f"{topic}-{partition} cannot be read beyond {low}"
                    assert not message.error(), message.error()
                    found.append(message)
                    low = message.offset() + 1
        finally:
            consumer.close()
        return found

    def latest(self, topic):
        """The last value of each key and window."""
        values = {}
        for message in self.read(topic):
            headers = dict(message.headers())
            values[(message.key().decode(), int(headers["window.start"]))] = json.loads(message.value())
        return values

    def await_latest(self, topic, expected):
        seen = {}

        def holds():
            nonlocal seen
            seen = self.latest(topic)
            return seen == expected

        try:
            harness.wait_for(holds, f"{topic} holds {expected}", WAIT_SECONDS)
        except harness.ServerError as error:
            raise AssertionError(f"{error}; it holds {seen}") from None

    def await_count(self, topic, count):
        harness.wait_for(lambda: len(self.read(topic)) >= count, f"{topic} has {count} records", WAIT_SECONDS)

    def await_log(self, text, since=0):
        harness.wait_for(lambda: text in self.log()[since:], f"the log says {text!r}", WAIT_SECONDS)

    def log(self):
        return self.server.log_file.read_text(errors="replace")


def counts_go_on_after_a_restart(node):
    node.create("a-in", 1)
    node.deploy("a", module=node.upload("window-aggregates"))
    node.send("a-in", [("k", "1")] * 3)
    node.await_latest("a-out", {("k", START): 3})
    node.server.stop()
    node.server.start()
    node.send("a-in", [("k", "1")])
    node.await_latest("a-out", {("k", START): 4})
    assert [json.loads(message.value()) for message in node.read("a-out")] == [1, 2, 3, 4], "a result was repeated"
    message = node.read("a-out")[0]
    assert dict(message.headers()) == {
        "window.start": str(START).encode(), "window.end": str(START + MINUTE).encode(), "window.kind": b"update",
    }, message.headers()
    assert message.timestamp()[1] == START, message.timestamp()


def kill_9_in_the_middle_loses_and_doubles_nothing(node):
    node.create("b-in", 1)
    node.deploy("b", module=node.upload("window-aggregates"))
    rows = 0
    for _ in range(5):
        node.send("b-in", [(f"k{row % 7}", "1") for row in range(3_000)])
        rows += 3_000
        node.await_count("b-out", rows - 2_500)
        node.server.kill()
        node.server.start()
    expected = collections.Counter(f"k{row % 7}" for _ in range(5) for row in range(3_000))
    node.await_latest("b-out", {(key, START): count for key, count in expected.items()})


def state_beyond_the_cache_survives_kill_9_in_every_emit_mode(node):
    node.create("s-in", 1)
    module, state = node.upload("window-aggregates"), {"cache_bytes": 64 << 10, "commit_interval_ms": 50}
    for emit in ("update", "interval", "final"):
        interval = {"emit_interval_ms": 30} if emit == "interval" else {}
        node.deploy(f"s-{emit}", module=module, input="s-in", emit=emit, state=state, **interval)
    expected = collections.Counter()
    for turn in range(4):
        rows = [(f"k{row * 7 % 3_001}", "1", START + turn // 2 * MINUTE) for row in range(5_000)]
        expected.update((key, start) for key, _, start in rows)
        node.send("s-in", rows)
        node.server.kill()
        node.server.start()
    node.send("s-in", [("last", "1", START + 2 * MINUTE)])
    node.await_latest("s-final-out", dict(expected))
    for emit in ("update", "interval"):
        node.await_latest(f"s-{emit}-out", {**expected, ("last", START + 2 * MINUTE): 1})


def a_crash_repeats_the_results_since_the_last_commit(node):
    node.create("t-in", 1)
    node.deploy("t", module=node.upload("window-aggregates"), state={"commit_interval_ms": 3_600_000})
    node.send("t-in", [("k", "1")] * 2)
    node.await_count("t-out", 2)
    node.server.stop()
    node.server.start()
    node.send("t-in", [("k", "1")] * 2)
    node.await_count("t-out", 4)
    node.server.kill()
    node.server.start()
    node.await_count("t-out", 6)
    assert [json.loads(message.value()) for message in node.read("t-out")] == [1, 2, 3, 4, 3, 4]


def a_changelog_that_refuses_commits_stops_the_task_until_it_is_resumed(node):
    def limit(size):
        node.server.api("PATCH", "/api/v1/topics/u-changelog/configs", {"configs": {"max.message.bytes": size}})

    node.create("u-in", 1)
    node.deploy("u", module=node.upload("window-aggregates"))
    node.await_status("u", state="running")
    limit(1_000)
    node.send("u-in", [(f"k{row}", "1") for row in range(300)])
    (task,) = node.await_status("u", state="stopped")["tasks"]
    assert "max.message.bytes" in task["reason"], task
    assert len(node.read("u-out")) <= 300, "results were repeated"
    limit(1 << 20)
    node.server.api("POST", "/api/v1/processors/u/resume", {})
    node.await_status("u", state="running", processed=300)


def a_lost_or_foreign_store_is_made_anew(node):
    node.create("c-in", 1)
    node.deploy("c", module=node.upload("window-aggregates"))
    node.send("c-in", [("k", "1")] * 2)
    node.await_latest("c-out", {("k", START): 2})
    node.server.stop()
    saved = node.server.directory / "saved"
    shutil.copytree(node.stores, saved)
    shutil.rmtree(node.stores)
    node.server.start()
    node.send("c-in", [("k", "1")])
    node.await_latest("c-out", {("k", START): 3})
    # A store that is behind the changelog catches up.
    node.server.stop()
    shutil.rmtree(node.stores)
    shutil.copytree(saved, node.stores)
    node.server.start()
    node.send("c-in", [("k", "1")])
    node.await_latest("c-out", {("k", START): 4})
    # Files that are not a valid store.
    node.server.stop()
    for path in node.stores.rglob("*"):
        if path.is_file():
            path.write_bytes(b"\xff" * 100)
    node.server.start()
    node.send("c-in", [("k", "1")])
    node.await_latest("c-out", {("k", START): 5})


def state_outlives_the_rows_it_was_made_of(node):
    node.create("d-in", 1)
    node.deploy("d", module=node.upload("window-aggregates"))
    node.send("d-in", [("k", "1")] * 5)
    node.await_latest("d-out", {("k", START): 5})
    node.trim("d-in", 5)
    node.server.stop()
    shutil.rmtree(node.stores)
    node.server.start()
    node.send("d-in", [("k", "1")])
    node.await_latest("d-out", {("k", START): 6})
    # Rows that are deleted before they were read are skipped.
    deployment = node.deploy("d", topics=False, module=node.upload("window-aggregates"), paused=True)
    node.await_log("task paused")
    node.send("d-in", [("k", "1")] * 3)
    node.trim("d-in", 8)
    node.redeploy("d", deployment, paused=False)
    node.await_latest("d-out", {("k", START): 7})
    assert "records were deleted before they were read" in node.log()


def a_paused_processor_reads_nothing_and_goes_on(node):
    node.create("e-in", 1)
    deployment = node.deploy("e", module=node.upload("window-aggregates"))
    node.send("e-in", [("k", "1")])
    node.await_latest("e-out", {("k", START): 1})
    node.redeploy("e", deployment, paused=True)
    node.await_log("task paused")
    node.send("e-in", [("k", "1")])
    node.server.stop()
    stopped_at = len(node.log())
    node.server.start()
    node.await_log("task paused", since=stopped_at)
    assert node.latest("e-out") == {("k", START): 1}
    node.redeploy("e", deployment, paused=False)
    node.await_latest("e-out", {("k", START): 2})


def a_new_version_goes_on_from_the_state_of_the_last(node):
    node.create("f-in", 1)
    config = {"aggregate": "sum"}
    deployment = node.deploy("f", module=node.upload("window-aggregates"), config=config)
    node.send("f-in", [("k", "2"), ("k", "3")])
    node.await_latest("f-out", {("k", START): 5})
    node.redeploy("f", deployment, version=2, config={"aggregate": "max"})
    node.await_log("task ended")
    node.send("f-in", [("k", "4")])
    node.await_latest("f-out", {("k", START): 5})
    node.send("f-in", [("k", "9")])
    node.await_latest("f-out", {("k", START): 9})


def one_poison_row_is_one_dead_letter(node):
    node.create("g-in", 1)
    node.deploy("g", module=node.upload("evil"))
    rows = [("k", "trap poison" if row == 300 else "fine") for row in range(512)]
    node.send("g-in", rows)
    node.await_count("g-out", 511)
    assert len(node.read("g-out")) == 511
    letters = node.read("g-dead-letter")
    assert len(letters) == 1, letters
    letter = letters[0]
    headers = dict(letter.headers())
    assert letter.key() == b"k" and letter.value() == b"trap poison" and letter.timestamp()[1] == START
    reason = headers.pop("dead-letter.reason").decode()
    assert "asked to: poison" in reason, reason
    assert len(headers.pop("dead-letter.module")) == 64
    assert headers == {
        "h": b"1", "dead-letter.topic": b"g-in", "dead-letter.partition": b"0", "dead-letter.offset": b"300",
        "dead-letter.processor": b"g", "dead-letter.version": b"1",
    }, headers


def a_result_that_its_topic_does_not_take_is_a_dead_letter(node):
    node.create("h-in", 1)
    node.create("h-out", 1, {"max.message.bytes": "2000"})
    node.deploy("h", module=node.upload("window-aggregates"), config={"aggregate": "list"})
    node.send("h-in", [("a", '"' + "x" * 3_000 + '"'), ("b", "1")])
    node.await_latest("h-out", {("b", START): [1]})
    node.await_count("h-dead-letter", 1)
    (letter,) = node.read("h-dead-letter")
    headers = dict(letter.headers())
    assert letter.key() == b"a" and headers["dead-letter.output"] == b"h-out", headers
    assert headers["dead-letter.offset"] == b"0" and headers["window.kind"] == b"update", headers


def what_is_deleted_leaves_nothing(node):
    node.create("i-in", 1)
    deployment = node.deploy("i", module=node.upload("window-aggregates"))
    node.send("i-in", [("k", "1")] * 2)
    node.await_latest("i-out", {("k", START): 2})
    node.undeploy("i")
    node.await_log("task ended")
    harness.wait_for(lambda: not node.stores.exists(), "the stores are gone", WAIT_SECONDS)
    node.delete("i-changelog")
    node.create("i-changelog", 1, {"cleanup.policy": "compact"})
    node.redeploy("i", deployment, **{"from": "latest"})
    node.await_count("i-changelog", 1)
    node.send("i-in", [("k", "1")])
    node.await_latest("i-out", {("k", START): 1})


def latest_is_the_end_as_it_was_at_the_start(node):
    node.create("j-in", 1)
    node.send("j-in", [("k", "1")] * 4)
    node.deploy("j", module=node.upload("window-aggregates"), **{"from": "latest"})
    node.await_count("j-changelog", 1)
    node.server.kill()
    node.server.start()
    node.send("j-in", [("k", "1")])
    node.await_latest("j-out", {("k", START): 1})


def final_results_come_once(node):
    node.create("k-in", 1)
    node.deploy("k", module=node.upload("window-aggregates"), emit="final")
    node.send("k-in", [("k", "1")] * 3 + [("k", "1", START + MINUTE)])
    node.await_latest("k-out", {("k", START): 3})
    node.await_status("k", processed=4)
    node.server.kill()
    node.server.start()
    # Late for a window that has closed.
    node.send("k-in", [("k", "1"), ("k", "1", START + 2 * MINUTE)])
    node.await_latest("k-out", {("k", START): 3, ("k", START + MINUTE): 1})
    assert len(node.read("k-out")) == 2


def partitions_that_are_added_get_tasks(node):
    node.create("l-in", 1)
    node.deploy("l", module=node.upload("window-aggregates"))
    node.send("l-in", [("k", "1")])
    node.await_latest("l-out", {("k", START): 1})
    node.admin.create_partitions([NewPartitions("l-in", 3)])["l-in"].result(WAIT_SECONDS)
    node.connect()
    node.send("l-in", [("m", "1")] * 2, partition=2)
    node.await_latest("l-out", {("k", START): 1, ("m", START): 2})
    node.server.stop()
    node.server.start()
    node.send("l-in", [("m", "1")], partition=2)
    node.await_latest("l-out", {("k", START): 1, ("m", START): 3})


def a_topic_that_is_made_anew_does_not_meet_old_state(node):
    node.create("n-in", 1)
    deployment = node.deploy("n", module=node.upload("window-aggregates"))
    node.send("n-in", [("k", "1")] * 3)
    node.await_latest("n-out", {("k", START): 3})
    node.delete("n-in")
    node.await_log("topic n-in was deleted")
    node.create("n-in", 1)
    node.await_log("was deleted and recreated")
    # Again, with what the first attempt has left.
    since = len(node.log())
    node.server.stop()
    node.server.start()
    node.connect()
    node.await_log("was deleted and recreated", since=since)
    node.undeploy("n")
    node.delete("n-changelog")
    node.create("n-changelog", 1, {"cleanup.policy": "compact"})
    node.redeploy("n", deployment)
    node.send("n-in", [("k", "1")])
    node.await_latest("n-out", {("k", START): 1})


def damaged_uploads_are_refused_and_lost_modules_come_back(node):
    node.create("o-in", 1)
    digest = node.upload("window-aggregates")
    wrong = "0" * 64
    node.send(MODULES_TOPIC, [(f"{wrong}/000000", b"\0asm"), (wrong, json.dumps({"size_bytes": 4, "pieces": 1}))])
    node.send(MODULES_TOPIC, [("1" * 64, json.dumps({"size_bytes": 4, "pieces": 1}))])
    node.await_log("digest mismatch")
    node.await_log("piece 0 of the module upload is missing")
    node.deploy("o", module=digest)
    node.send("o-in", [("k", "1")])
    node.await_latest("o-out", {("k", START): 1})
    assert [path.name for path in node.modules.glob("*.wasm")] == [f"{digest}.wasm"]
    node.server.stop()
    path = node.modules / f"{digest}.wasm"
    path.write_bytes(path.read_bytes()[:-1] + b"\xff")
    (node.modules / f"{wrong}.wasm").write_bytes(b"left behind")
    node.server.start()
    node.send("o-in", [("k", "1")])
    node.await_latest("o-out", {("k", START): 2})
    assert hashlib.sha256(path.read_bytes()).hexdigest() == digest
    assert not (node.modules / f"{wrong}.wasm").exists()
    node.undeploy("o")
    node.send(MODULES_TOPIC, [(digest, None)])
    harness.wait_for(lambda: not path.exists(), "the module's file is gone", WAIT_SECONDS)


def plugins_stay_with_the_topic_they_were_bound_to(node):
    """Deleting a topic through either API detaches its plugins and frees the module. A recreated topic has none."""
    module = (plugins_folder() / "json-binary-serde.wasm").read_bytes()
    uploaded = node.server.api("POST", "/api/v1/modules", module)
    digest = uploaded["sha256"]
    node.create("p", 1)
    node.server.api("PUT", "/api/v1/topics/p/plugins", {"value_serde": digest})
    assert node.server.api("GET", "/api/v1/topics/p/plugins")["value_serde"] == digest
    node.server.stop()
    node.server.start()
    node.connect()
    harness.wait_for(
        lambda: "value_serde" in node.server.api("GET", "/api/v1/topics/p/plugins"), "the binding is there again", WAIT_SECONDS
    )
    node.delete("p")
    node.create("p", 1)
    assert "value_serde" not in node.server.api("GET", "/api/v1/topics/p/plugins")
    node.server.api("POST", "/api/v1/topics/p/records", {"records": [{"value": {"a": 1}}]})
    values = [message.value() for message in node.read("p")]
    assert values == [b'{"a": 1}'], values
    node.server.api("DELETE", f"/api/v1/modules/{digest}")


def a_row_from_the_future_is_rejected_and_closes_no_window(node):
    node.create("a-in", 1)
    module = (plugins_folder() / "delay-statistics.wasm").read_bytes()
    spec = {
        "module": node.server.api("POST", "/api/v1/modules", module)["sha256"],
        "input": "a-in", "from": "earliest", "output": "a-out", "emit": "update", "config": {"time_field": "at"},
        "window": {"type": "tumbling", "size_ms": MINUTE, "grace_ms": 0},
    }
    node.create("a-out", 1)
    node.server.api("PUT", "/api/v1/processors/a", spec)
    node.send("a-in", [("k", '{"delay": 9, "at": "9999-01-01T00:00:00Z"}')])
    node.await_status("a", state="rejecting", future_rows=1, stream_time=None)
    node.server.stop()
    node.server.start()
    status = node.await_status("a", state="rejecting", future_rows=1)
    assert status["state"] == "rejecting" and "max_future_ms" in status["last_rejection"], status
    node.send("a-in", [("k", '{"delay": 2, "at": "2023-11-14T23:14:00+01:00"}')])
    node.await_latest("a-out", {("k", START): {"count": 1, "minimum": 2, "average": 2}})
    node.await_status("a", state="running", future_rows=1, late=0)


def a_processor_whose_output_takes_no_result_is_rejecting(node):
    node.create("a-in", 1)
    node.create("a-out", 1, {"max.message.bytes": "70"})
    node.deploy("a", module=node.upload("window-aggregates"))
    node.send("a-in", [("k", "1")])
    node.await_count("a-dead-letter", 1)
    assert "a-out" in node.await_status("a", state="rejecting")["last_rejection"]


def a_restore_fails_only_if_it_needs_deleted_changelog_records(node):
    node.create("a-in", 1)
    node.create("a-out", 1)
    node.create("a-changelog", 1, {"cleanup.policy": "delete"})
    module = node.upload("window-aggregates")
    node.deploy("a", topics=False, module=module)
    node.send("a-in", [("k", "1")])
    node.await_status("a", position=1)
    end = len(node.read("a-changelog"))
    node.trim("a-changelog", end)
    node.server.stop()
    node.server.start()
    node.send("a-in", [("m", "1")])
    node.await_latest("a-out", {("k", START): 1, ("m", START): 1})
    node.server.stop()
    shutil.rmtree(node.stores)
    node.server.start()
    node.await_log(f"before offset {end} were deleted")
    status = node.await_status("a", state="stopped")
    assert status["state"] == "failed" and "a-changelog" in status["tasks"][0]["reason"], status
    # The remedy that the reason names.
    node.server.api("DELETE", "/api/v1/processors/a")
    spec = {
        "module": module, "input": "a-in", "from": "earliest", "output": "a-out", "emit": "update",
        "config": {"aggregate": "count"}, "window": {"type": "tumbling", "size_ms": MINUTE, "grace_ms": 0},
    }
    node.server.api("PUT", "/api/v1/processors/a", spec)
    node.send("a-in", [("k", "1")])
    node.await_latest("a-out", {("k", START): 2, ("m", START): 1})


def a_compacted_changelog_restores_the_whole_state(node):
    node.create("a-in", 1)
    node.create("a-out", 1)
    node.create("a-changelog", 1, {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    node.deploy("a", topics=False, module=node.upload("window-aggregates"))
    node.server.settings["log.cleaner.backoff.ms"] = "50"
    for count in range(1, 4):
        node.send("a-in", [("k", "1")])
        node.await_latest("a-out", {("k", START): count})
        if count == 2:
            harness.wait_for(lambda: node.read("a-changelog")[0].offset() > 0, "offset 0 is compacted", WAIT_SECONDS)
        node.server.stop()
        shutil.rmtree(node.stores)
        node.server.start()


def an_old_store_does_not_revive_a_window_whose_tombstone_is_gone(node):
    node.create("a-in", 1)
    node.create("a-out", 1)
    eager = {"segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"}
    node.create("a-changelog", 1, {"cleanup.policy": "compact", **eager})
    node.deploy("a", topics=False, module=node.upload("window-aggregates"), emit="final")
    node.send("a-in", [("old", "1")])
    node.await_status("a", processed=1)
    node.server.stop()
    saved = shutil.copytree(node.stores, node.server.directory / "saved")
    node.server.settings["log.cleaner.backoff.ms"] = "50"
    node.server.start()
    node.send("a-in", [("old", "1")])

    def is_forgotten():
        node.send("a-in", [("new", "1", START + MINUTE)])
        return not any(record.key().endswith(b"old") for record in node.read("a-changelog"))

    harness.wait_for(is_forgotten, "the tombstone is compacted", WAIT_SECONDS)
    node.server.stop()
    shutil.rmtree(node.stores)
    shutil.copytree(saved, node.stores)
    node.server.start()
    node.send("a-in", [("new", "1", START + 2 * MINUTE)])
    node.await_count("a-out", 2)
    assert node.latest("a-out")["old", START] == 2


def a_new_version_does_not_show_the_rejections_of_the_last(node):
    node.create("a-in", 1)
    deployment = node.deploy("a", module=node.upload("delay-statistics"), config={"value_field": "x"})
    node.send("a-in", [("k", '{"delay": 1}')])
    node.await_count("a-dead-letter", 1)
    node.await_status("a", state="rejecting", last_rejection='the value has no field "x"')
    node.redeploy("a", deployment, version=2, config={"time_field": "y"})
    node.await_status("a", state="running", last_rejection=None, rejected=1)
    node.server.stop()
    node.server.start()
    node.await_status("a", state="running", last_rejection=None, rejected=1)
    node.send("a-in", [("k", '{"delay": 1}')])
    node.await_status("a", state="rejecting", last_rejection='the value has no field "y"')


def grouping_several_partitions_by_another_key_logs_one_warning(node):
    module = node.upload("window-aggregates")
    for name, partitions, expected in (("a", 1, [0, 0, 0]), ("b", 2, [0, 1, 1])):
        node.create(f"{name}-in", partitions)
        node.deploy(name, module=module, config={"aggregate": "count", "rekey_field": "city"})
        warnings = []
        for count, key in enumerate(("Oslo", "k", "m"), start=1):
            node.send(f"{name}-in", [(key, '{"city": "Oslo"}')])
            node.await_latest(f"{name}-out", {("Oslo", START): count})
            entries = node.server.api("GET", f"/api/v1/processors/{name}/logs")["entries"]
            warnings.append(sum("results may be partial" in entry["message"] for entry in entries))
        assert warnings == expected, (name, warnings)


def long_windows_over_live_data_deliver_their_results(node):
    module, now = node.upload("window-aggregates"), int(time.time() * 1000)
    for days, emit in itertools.product((1, 30), ("update", "final")):
        name, size = f"{emit}{days}", days * 24 * 60 * MINUTE
        node.create(f"{name}-in", 1)
        node.deploy(name, module=module, emit=emit, window={"type": "tumbling", "size_ms": size, "grace_ms": 0})
        times = [now - size, now]
        node.send(f"{name}-in", [("k", "1", at) for at in times])
        expected = times if emit == "update" else times[:1]
        node.await_latest(f"{name}-out", {("k", at - at % size): 1 for at in expected})
        assert [message.timestamp()[1] for message in node.read(f"{name}-out")] == expected


def a_result_with_a_refused_timestamp_is_reported(node):
    key = "message.timestamp.after.max.ms"
    node.create("a-in", 1)
    node.deploy("a", module=node.upload("delay-statistics"), config={"time_field": "at"})
    node.send("a-in", [("k", '{"delay": 9, "at": "9999-01-01T00:00:00Z"}')])
    node.await_count("a-dead-letter", 1)
    assert key in dict(node.read("a-dead-letter")[0].headers())["dead-letter.reason"].decode()
    assert key in node.await_status("a", state="rejecting", rejected=1)["last_rejection"]


def a_failed_automatic_topic_creation_is_logged_with_its_reason(node):
    node.create("a.b", 1)
    node.producer.list_topics("a_b", WAIT_SECONDS)
    node.await_log("automatic topic creation failed")
    line = next(line for line in node.log().splitlines() if "automatic topic creation failed" in line)
    assert all(part in line for part in ("WARN", "INVALID_TOPIC_EXCEPTION", "a.b")), line


CASES = [
    counts_go_on_after_a_restart,
    kill_9_in_the_middle_loses_and_doubles_nothing,
    state_beyond_the_cache_survives_kill_9_in_every_emit_mode,
    a_crash_repeats_the_results_since_the_last_commit,
    a_changelog_that_refuses_commits_stops_the_task_until_it_is_resumed,
    a_lost_or_foreign_store_is_made_anew,
    state_outlives_the_rows_it_was_made_of,
    a_paused_processor_reads_nothing_and_goes_on,
    a_new_version_goes_on_from_the_state_of_the_last,
    one_poison_row_is_one_dead_letter,
    a_result_that_its_topic_does_not_take_is_a_dead_letter,
    a_row_from_the_future_is_rejected_and_closes_no_window,
    a_processor_whose_output_takes_no_result_is_rejecting,
    what_is_deleted_leaves_nothing,
    latest_is_the_end_as_it_was_at_the_start,
    final_results_come_once,
    partitions_that_are_added_get_tasks,
    a_topic_that_is_made_anew_does_not_meet_old_state,
    damaged_uploads_are_refused_and_lost_modules_come_back,
    plugins_stay_with_the_topic_they_were_bound_to,
    a_restore_fails_only_if_it_needs_deleted_changelog_records,
    a_compacted_changelog_restores_the_whole_state,
    an_old_store_does_not_revive_a_window_whose_tombstone_is_gone,
    a_new_version_does_not_show_the_rejections_of_the_last,
    grouping_several_partitions_by_another_key_logs_one_warning,
    long_windows_over_live_data_deliver_their_results,
    a_result_with_a_refused_timestamp_is_reported,
    a_failed_automatic_topic_creation_is_logged_with_its_reason,
]


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--only", help="run the cases whose names contain this")
    parser.add_argument("--keep", action="store_true", help="keep the data directory when something is wrong")
    options = parser.parse_args()
    passed = failed = 0
    for case in CASES:
        if options.only and options.only not in case.__name__:
            continue
        directory = tempfile.mkdtemp(prefix="millstream-processors-")
        node = None
        try:
            node = Node(directory)
            case(node)
            node.server.stop()
            passed += 1
            print(f"ok    {case.__name__}", flush=True)
        except Exception as error:  # noqa: BLE001
            failed += 1
            print(f"wrong {case.__name__}: {type(error).__name__}: {error}", flush=True)
            if node:
                print(node.server.log_tail(), flush=True)
        finally:
            if node:
                node.server.kill()
            if not (options.keep and failed):
                shutil.rmtree(directory, ignore_errors=True)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

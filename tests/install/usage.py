"""Uses an installed node on its default ports: with a Kafka client, over HTTP and in a browser."""

import contextlib
import json
import subprocess
import tempfile
import time

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness.http_api import Endpoint
from tests.install.isolation import REPOSITORY, run

WAIT_SECONDS_MAX = 120
KAFKA = {"bootstrap.servers": "127.0.0.1:9092"}
VALUES = ["written-by-kafka", "written-by-http"]
NODE = Endpoint("127.0.0.1", 8080)


def passed(what):
    print(f"ok  {what}")


def wait_for(what, condition):
    """Polls until the condition holds. Connection errors and HTTP errors count as not yet."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if result := condition():
                return result
        time.sleep(0.05)
    raise AssertionError(f"timed out waiting for {what}")


def succeeds(command):
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def listening():
    return [line.split()[3] for line in run("ss", "--no-header", "--listening", "--tcp", "--numeric").splitlines()]


@contextlib.contextmanager
def running(command, is_ready, **options):
    """Runs a node for the duration of the block. It must exit with 0 on SIGTERM. Prints its log on failure."""
    with tempfile.TemporaryFile("a+") as log:
        node = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)
        try:
            wait_for("the node to start", lambda: node.poll() is not None or is_ready())
            assert node.poll() is None, f"the node exited with {node.returncode} at startup"
            yield node
            node.terminate()
            assert node.wait(WAIT_SECONDS_MAX) == 0, f"the node exited with {node.returncode} on SIGTERM"
        except BaseException:
            node.kill()
            log.seek(0)
            print(f"-- node log\n{log.read()}--")
            raise


def http(path, body=None, method=None):
    status, text = NODE.request(method or ("GET" if body is None else "POST"), path, body)
    if status >= 300:
        raise OSError(f"{path}: {status} {text}")
    return json.loads(text)


def records(topic):
    return http(f"/api/v1/topics/{topic}/records?from=earliest&limit=10")["records"]


def write_records():
    http("/api/v1/topics", {"name": "installed", "partitions": 1})
    producer, errors = Producer(KAFKA), []
    producer.produce("installed", json.dumps({"text": VALUES[0]}), on_delivery=lambda error, _: errors.append(error))
    producer.flush(WAIT_SECONDS_MAX)
    assert errors == [None], errors
    http("/api/v1/topics/installed/records", {"records": [{"value": {"text": VALUES[1]}}]})


def check_records():
    with contextlib.closing(Consumer({**KAFKA, "group.id": "install", "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition("installed", 0, 0)])
        messages = consumer.consume(len(VALUES), WAIT_SECONDS_MAX)
    assert [json.loads(message.value())["text"] for message in messages] == VALUES
    assert [record["value"]["text"] for record in records("installed")] == VALUES


def check_page(path, *texts, base="http://127.0.0.1:8080"):
    run("node", REPOSITORY / "tests/install/page.mjs", base, path, *texts)


def check_processor():
    """Deploys a module, which makes the node generate and execute native code."""
    module = http("/api/v1/modules", (REPOSITORY / "demo/delay-statistics.wasm").read_bytes())
    http("/api/v1/topics", {"name": "delays", "partitions": 1})
    http("/api/v1/topics/delays/records", {"records": [{"key": "a", "value": {"delay": 7}}]})
    deployment = {
        "module": module["sha256"],
        "input": "delays",
        "from": "earliest",
        "output": "statistics",
        "window": {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0},
        "emit": "update",
        "config": {"value_field": "delay"},
    }
    http("/api/v1/processors/delays", deployment, "PUT")
    wait_for("a processor result", lambda: records("statistics"))


def check_demo():
    wait_for("demo results", lambda: records("flight-delays-by-origin") and records("stock-prices-by-symbol"))

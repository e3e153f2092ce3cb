"""The command line and the HTTP API keep working while brokers fail."""

import contextlib
import itertools
import json
import subprocess

from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import numbered
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS


@contextlib.contextmanager
def command(bootstrap, *words):
    arguments = [harness.binary(), "--bootstrap", bootstrap, *words]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def event_stream(node, topic):
    path = f"topics/{topic.name}/records?from=earliest&value_format=text"
    return node.open("GET", path, headers={"accept": "text/event-stream"})


@scenario
def writers_and_tails_outlive_a_killed_and_a_frozen_leader(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic, values = admin.create("orders", [1, 2, 3]), iter(numbered(300))
    with (
        # Their only bootstrap broker is the first to fail.
        command(first.bootstrap, "topic", "produce", topic.name) as producer,
        command(first.bootstrap, "topic", "consume", topic.name) as consumer,
        event_stream(third, topic) as events,
    ):
        tails = {
            "the command line": map(str.strip, consumer.stdout),
            "HTTP": (json.loads(line.removeprefix(b"data:"))["value"] for line in events if b'"value"' in line),
        }
        for fail in (lambda: None, first.kill, second.freeze):
            fail()
            written = list(itertools.islice(values, 100))
            print(*written, sep="\n", file=producer.stdin, flush=True)
            for name, tail in tails.items():
                equal(written, list(itertools.islice(tail, 100)), f"records through {name}")
        producer.stdin.close()
        equal(0, producer.wait(WAIT_SECONDS), "the producer's exit code")
    with command(f"{second.bootstrap},{third.bootstrap}", "topic", "consume", topic.name, "--exit") as reader:
        equal(numbered(300), reader.stdout.read().split(), "records, with a frozen bootstrap broker")

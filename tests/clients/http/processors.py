"""Deploys processors, feeds them and reads what they write."""

import secrets

from tests.clients.http.api import TOPICS, call, read, topic, write
from tests.harness import server

KEEP = {"retention.ms": "-1"}


def source(partitions=1, **configs):
    """A topic that keeps records with small timestamps."""
    return topic(partitions, **KEEP, **configs)


def send(name, *rows):
    """Each row is a key, a value and a timestamp."""
    write(name, [{"key": key, "value": value, "timestamp": time} for key, value, time in rows])


def specification(input_topic, **fields):
    return {"input": input_topic, "from": "earliest", "output": f"http-{secrets.token_hex(6)}", **fields}


def counting(module, window, emit="update", **fields):
    return {"module": module, "config": {"aggregate": "count"}, "window": window, "emit": emit, **fields}


class Processor:
    def __init__(self, input_topic, **fields):
        self.name = f"http-{secrets.token_hex(6)}"
        self.path, self.specification = f"/api/v1/processors/{self.name}", specification(input_topic, **fields)
        self.output, self.dead_letters = self.specification["output"], f"{self.name}-dead-letter"
        self.inputs = [input_topic, *([fields["join"]["with"]] if "join" in fields else [])]
        self.described = call("PUT", self.path, self.specification, ok=201).json
        TOPICS.extend([self.output, self.dead_letters])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        call("DELETE", self.path, ok=204)

    def status(self):
        return call("GET", f"{self.path}/status", ok=200).json

    def total(self, counter):
        return sum(task[counter] for task in self.status()["tasks"])

    def wait(self):
        """Waits until the tasks have committed all records of their inputs. `settled` is their status at that moment."""
        ends = [[it["end"] for it in partitions(name)] for name in self.inputs]

        def is_done():
            status = self.settled = self.status()
            assert status["state"] != "failed", status
            tasks = [task for task in status["tasks"] if task["state"] in ("running", "rejecting")]
            return [[task.get(it) for task in tasks] for it in ("position", "right_position")[: len(ends)]] == ends

        server.wait_for(is_done, f"{self.name} has processed its input")
        return self

    def results(self):
        """The key and value of each result, after its window's start and end if it has any."""
        return [(*window(row), row["key"], row["value"]) for row in everything(self.wait().output)]

    def state(self, query=""):
        return call("GET", f"{self.path}/state{query}", ok=200).json


def partitions(name):
    return call("GET", f"/api/v1/topics/{name}", ok=200).json["partitions"]


def everything(name):
    # A window that closes by the clock can add a result between the two requests.
    count = sum(it["end"] for it in partitions(name))
    page = read(name, "?from=earliest&limit=10000")
    assert len(page["records"]) >= count, "one page has all records"
    return page["records"]


def headers(row):
    return {header["name"]: header["value"] for header in row["headers"]}


def window(row):
    return [int(headers(row)[name]) for name in ("window.start", "window.end") if name in headers(row)]

"""Rejected and late records of processors, and redrives."""

import concurrent.futures
import secrets

from tests.clients.http.api import KEEPS, TOPICS, call, case, read, topic, values, write
from tests.clients.http.plugin_files import upload
from tests.harness.cluster import until_equal

WINDOW_MS = 60_000


def get(path):
    return call("GET", f"/api/v1/{path}", ok=200).json


def row(value, **fields):
    return {"key": "a", "value": value, "timestamp": 1000, "partition": 0, **fields}


def configure(name, configs):
    call("PATCH", f"/api/v1/topics/{name}/configs", {"configs": configs}, ok=204)


class Processor:
    """Counts the records that have a number in one field."""

    def __init__(self, source, field):
        self.input, self.name, self.module = source, topic(**KEEPS), upload("delay-statistics")
        self.path = f"processors/{self.name}"
        TOPICS.append(self.deploy(field)["dead_letter_topic"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.delete()

    def delete(self):
        call("DELETE", f"/api/v1/{self.path}", ok=204)

    def deploy(self, field):
        spec = {"module": self.module, "input": self.input, "from": "earliest", "output": self.name, "emit": "update"}
        spec |= {"window": {"type": "tumbling", "size_ms": WINDOW_MS, "grace_ms": 0}, "config": {"value_field": field}}
        deployed = call("PUT", f"/api/v1/{self.path}", spec).json
        self.catch_up()
        return deployed

    def catch_up(self):
        ends = [it["end"] for it in get(f"topics/{self.input}")["partitions"]]
        until_equal(ends, lambda: [it["position"] for it in get(f"{self.path}/status")["tasks"]], "the positions")

    def rejections(self):
        self.catch_up()
        return get(f"{self.path}/rejections")

    def count(self):
        self.catch_up()
        return values(read(self.name))[-1]["count"]

    def request_redrive(self, **body):
        return call("POST", f"/api/v1/{self.path}/redrive", body)

    def redrive(self, **body):
        """Returns the numbers that are not zero."""
        self.catch_up()
        return {name: count for name, count in self.request_redrive(**body).json.items() if count and name != "warning"}


@case
def rejected_and_late_records_are_shown_with_reason_and_source():
    name = topic(**KEEPS)
    write(name, [row({"n": 1}, timestamp=5 * WINDOW_MS), row({"n": 2}), row({"n": 3}, key=None)])
    write(name, [row({"m": 1}, timestamp=5 * WINDOW_MS)] * 4)
    write(name, [row("x" * 2000, timestamp=5 * WINDOW_MS)], "?value_format=text")
    with Processor(name, "n") as processor:
        found = processor.rejections()
        frequent, rare = found["reasons"]
        assert (found["pending"], frequent["count"], rare["count"]) == (5, 4, 1), found
        assert frequent["example"]["source"] == {"topic": name, "partition": 0, "offset": 6}, frequent
        assert rare["example"] == found["latest"][0] and rare["example"]["record"]["truncated"], rare
        for kind, value in (("late", '{"n": 2}'), ("null_keys", '{"n": 3}')):
            assert (found[kind]["count"], [it["value"] for it in found[kind]["examples"]]) == (1, [value]), found
        (stats,) = (it for it in get("stats/processors")["processors"] if it["processor"]["name"] == processor.name)
        assert (stats["rejected_day"], stats["late_day"], stats["status"]["state"]) == (5, 1, "rejecting"), stats
        assert get(f"topics/{name}/usage")["processors"] == [{"name": processor.name, "role": "input"}]
        assert processor.name in get(f"modules/{processor.module}")["used_by"]["processors"]
        faults = get("stats/overview")["faults"]
        assert [it["code"] for it in faults if it["subject"]["name"] == processor.name] == ["processor_rejecting"]
        write(found["dead_letter_topic"], [row("written by another client")])
        assert processor.redrive(dry_run=True) == {"sent": 5, "skipped": 1}
        for _ in range(36):
            write(found["dead_letter_topic"], [row("x" * 1_000_000, timestamp=6 * WINDOW_MS)])
        found = processor.rejections()
        assert found["scanned"] < found["pending"] and found["latest"][0]["record"]["offset"] == 41, found["scanned"]
        processor.request_redrive(limit=0).problem(422, "invalid_field")
        configure(name, {"cleanup.policy": "compact"})
        processor.request_redrive().problem(409, "compacted_input")
    processor.request_redrive().problem(404, "unknown_processor")


@case
def a_redrive_counts_each_record_once_and_cannot_loop():
    name = topic(**KEEPS)
    write(name, [row({"amount": n}) for n in range(5)])
    with Processor(name, "amuont") as processor, Processor(name, "amount") as neighbour:
        assert processor.redrive(limit=2) == {"sent": 2, "remaining": 3}
        assert processor.redrive() == {"sent": 3, "held": 2, "held_because": "rejected_again"}
        assert processor.redrive() == {"held": 5, "held_because": "rejected_again"}
        assert all(it["redriven"] for it in processor.rejections()["latest"])
        processor.deploy("amount")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            assert sorted(pool.map(lambda _: processor.request_redrive().json["sent"], range(3))) == [0, 0, 5]
        assert (processor.count(), neighbour.count(), processor.rejections()["pending"]) == (5, 5, 0)

        # A new processor of the same name reads the originals, so it needs neither the copies nor the dead letters.
        processor.deploy("amuont")
        write(name, [row({"amount": 5})])
        assert processor.rejections()["pending"] == 1
        processor.delete()
        processor.deploy("amount")
        assert (processor.redrive(), processor.count()) == ({}, 6)


@case
def an_interrupted_redrive_sends_only_what_is_missing():
    name = topic(2, **KEEPS)
    write(name, [row({"n": 1}), row({"n": 2, "padding": secrets.token_hex(2000)}, partition=1)])
    with Processor(name, "m") as processor:
        processor.deploy("n")
        configure(name, {"max.message.bytes": 1000})
        for _ in range(2):
            processor.request_redrive().problem(413, "redrive_incomplete")
        configure(name, {"max.message.bytes": None})
        assert processor.redrive(limit=1) == {"sent": 1, "skipped": 1}
        assert processor.redrive() == {}
        assert sorted(it["n"] for it in values(read(name))) == [1, 1, 2, 2]

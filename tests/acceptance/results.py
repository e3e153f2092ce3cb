"""Reads the results of a windowed processor with Kafka's Java consumer, over HTTP, and from the web UI.

A result is (partition, key, window start, window end, kind, value). The results of a partition are in log order. The
web UI shows only the last result of each window, and its partition is None.
"""

import json
import pathlib
import subprocess
import urllib.parse

TESTS = pathlib.Path(__file__).resolve().parent.parent
RECORDS_PER_READ = 10_000
JAVA_SECONDS_MAX = 600
PAGE_SECONDS_MAX = 1800
# The Java consumer's idle timeout. It expires only if records are missing.
JAVA_SILENCE_MS = 120_000


class ReadError(Exception):
    """A record is not a result, or some records could not be read."""


def by_http(api, topic):
    """Reads the topic up to its end offsets at the time of the call."""
    ends = dict(enumerate(api.ends(topic)))
    missing = {partition for partition, (start, end) in enumerate(api.partitions(topic)) if start < end}
    results, cursor = [], None
    while missing:
        where = f"cursor={urllib.parse.quote(cursor)}" if cursor else "from=earliest"
        answer = api.get(f"/api/v1/topics/{topic}/records?limit={RECORDS_PER_READ}&{where}")
        cursor = answer["next"]
        if not answer["records"]:
            raise ReadError(f"{topic}: HTTP returned no more records, but partitions {sorted(missing)} end at {ends}")
        for record in answer["records"]:
            headers = {header["name"]: header["value"] for header in record["headers"]}
            results.append(_result(record["partition"], record["key"], headers, record["value"]))
            if record["offset"] + 1 >= ends[record["partition"]]:
                missing.discard(record["partition"])
    return results


def by_java(bootstrap, topic, count):
    """The first `count` records, by the Java client's consumer."""
    properties = ["print.partition=true", "print.headers=true", "print.key=true", "print.value=true"]
    command = [TESTS / "peers/kafka/tool", "console-consumer", "--bootstrap-server", bootstrap, "--topic", topic]
    command += ["--from-beginning", "--max-messages", str(count), "--timeout-ms", str(JAVA_SILENCE_MS)]
    for each in properties:
        command += ["--formatter-property", each]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=JAVA_SECONDS_MAX)
    if ended.returncode != 0:
        raise ReadError(f"the console consumer exited with {ended.returncode}: {ended.stderr.strip()[-500:]}")
    results = []
    for line in ended.stdout.splitlines():
        partition, headers, key, value = line.split("\t")
        headers = dict(header.split(":", 1) for header in headers.split(","))
        results.append(_result(int(partition.removeprefix("Partition:")), key, headers, json.loads(value)))
    if len(results) != count:
        raise ReadError(f"{topic}: the console consumer has read {len(results)} of {count} records")
    return results


def by_page(url, processor, count):
    """What the page shows once it has read `count` records, read page by page by a headless browser."""
    subprocess.run([TESTS / "setup", "packages", "browser"], check=True)
    command = ["node", TESTS / "acceptance" / "page-results.mjs", url, processor, str(count)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=PAGE_SECONDS_MAX)
    if ended.returncode != 0:
        raise ReadError(f"the page could not be read: {ended.stderr.strip()[-1000:]}")
    rows = [json.loads(line) for line in ended.stdout.splitlines()]
    return [(None, row["key"], row["start"], row["end"], row["kind"], json.loads(row["value"])) for row in rows]


def _result(partition, key, headers, value):
    return (partition, key, int(headers["window.start"]), int(headers["window.end"]), headers["window.kind"], value)


def values_by_window(results):
    """Returns the values of each (key, start, end), in order."""
    found = {}
    for _, key, start, end, _, value in results:
        found.setdefault((key, start, end), []).append(value)
    return found


def by_partition(results, partitions):
    split = [[] for _ in range(partitions)]
    for result in results:
        split[result[0]].append(result[1:])
    return split

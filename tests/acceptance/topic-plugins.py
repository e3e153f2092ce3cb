#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that a partitioner and a serde give the same partitions and bytes in every language, and for every writer.

    topic-plugins.py [LANGUAGE...]

The plugins are the templates of `wasm init`. The expected records are computed here.
"""

import base64
import json
import pathlib
import struct
import subprocess
import sys
import tempfile
import zlib

from tests.acceptance.processing import Report, wait_for_http
from tests.feed import deployments
from tests.harness import plugin_projects
from tests.harness import server as harness
from tests.harness.plugin_projects import LANGUAGES, succeed

PARTITIONS = 7
DEDICATED = ["3", "11"]
READINGS = [{"sensor": sensor, "degrees": sensor / 7 - 20} for sensor in range(300)]
ROWS = [{"key": str(reading["sensor"]), "value": reading} for reading in READINGS]


def expected(key, value):
    shared = len(DEDICATED) + zlib.crc32(key.encode()) % (PARTITIONS - len(DEDICATED))
    return DEDICATED.index(key) if key in DEDICATED else shared, key, struct.pack(">Hd", value["sensor"], value["degrees"])


def upload_template(api, folder, language, kind):
    succeed("init", folder, "--language", language, "--kind", kind)
    module = plugin_projects.build(language, folder)
    succeed("test", module, folder / "test.yaml")
    return deployments.upload(api, module)


def check(report, node, api, folder, language):
    plugins = {"config": {"keys": ",".join(DEDICATED)}}
    for role, kind in (("partitioner", "partitioner"), ("value_serde", "serde")):
        plugins[role] = upload_template(api, folder / f"{language}-{kind}", language, kind)

    by_http, by_load, by_pipeline = topics = [f"{language}-{writer}" for writer in ("http", "load", "pipeline")]
    for topic in topics:
        deployments.create_topic(api, topic, {}, partitions=PARTITIONS)
        api.call("PUT", f"/api/v1/topics/{topic}/plugins", plugins)

    api.call("POST", f"/api/v1/topics/{by_http}/records", {"records": ROWS})
    load = [harness.binary(), "topic", "load", by_load, "-", "--key", "sensor", "--http", node.http]
    subprocess.run(load, input=json.dumps(READINGS), text=True, check=True, timeout=plugin_projects.COMMAND_SECONDS_MAX)
    api.call("PUT", f"/api/v1/pipelines/{language}", {"from": by_http, "steps": [{"key": "value.sensor"}], "to": by_pipeline})

    wanted = sorted(expected(**row) for row in ROWS)
    for topic in topics:

        def stored(topic=topic):
            _, page = api.call("GET", f"/api/v1/topics/{topic}/records?from=earliest&limit=1000&value_format=base64")
            return sorted((row["partition"], row["key"], base64.b64decode(row["value"])) for row in page["records"])

        harness.wait_for(lambda: len(stored()) >= len(ROWS), f"{topic} has all records")
        report.case(topic, [] if stored() == wanted else [f"unexpected records: {set(stored()) - set(wanted)}"], len(ROWS))


def main():
    report = Report()
    with tempfile.TemporaryDirectory(prefix="millstream-topic-plugins-") as temporary:
        folder = pathlib.Path(temporary)
        node = harness.Millstream(folder / "node").start()
        try:
            for language in sys.argv[1:] or (*LANGUAGES, "typescript"):
                check(report, node, wait_for_http(node), folder, language)
        finally:
            node.kill()
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

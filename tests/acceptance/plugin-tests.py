#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Runs `wasm test` on the Rust examples with every file in plugins/cases, and checks how it reports failures.

    plugin-tests.py

languages.py runs the same files in the other languages.
"""

import pathlib
import sys
import tempfile

from tests.acceptance import processing
from tests.acceptance.processing import PLUGINS, ROOT, Report
from tests.harness.plugin_projects import wasm

FILTER = "deployment: {config: {text: a}}\ntests: [{name: it, %s}]"
WINDOWED = "deployment: {window: {type: tumbling, size_ms: 10}}\ntests: [{name: it, %s}]"
# A component, a test file, and what the output must contain.
FAILING = [
    (
        "route-by-text",
        FILTER % "steps: [{wait: 1s}, {send: [{key: k, value: a}], expect: [{value: b}]}]",
        ["FAILED it", "step 2 of 2", '- { value: "b" }', '+ { key: "k", value: "a", time: 0 }', "0 passed, 1 failed"],
    ),
    ("route-by-text", FILTER % "steps: [{send: [{value: null}]}]", ["+ rejected: the value is null"]),
    ("route-by-text", FILTER % "steps: [{send: [{value: b}], rejected: [why]}]", ["- rejected: why"]),
    ("route-by-text", FILTER % "start_error: why", ["- start_error: why", "the plugin started"]),
    ("route-by-text", FILTER % "deployment: {config: {}}, steps: [{wait: 1s}]", ["the setting text is missing"]),
    ("route-by-text", WINDOWED % "steps: [{wait: 1s}]", ["expected a window aggregator"]),
    ("route-by-text", "tests: [", ["test.yaml", "invalid YAML", "line"]),
    ("sum-field", FILTER % "steps: [{wait: 1s}]", ["`window`: required"]),
    ("sum-field", WINDOWED % "steps: [{send: [{value: {amount: 1}}], expect: [{}]}]", ["offset 0 has no key"]),
    ("sdk-tour", FILTER % "steps: [{send: [{value: inspect}]}]", ["log: info: the seed is"]),
    ("key-partitioner", FILTER % "steps: [{wait: 1s}]", ["a partitioner needs `partitions`"]),
    (
        "key-partitioner",
        FILTER % "deployment: {partitions: 3}, steps: [{send: [{}], expect: [{partition: 1}]}]",
        ["- { partition: 1 }", "+ { partition: null, time: 0 }"],
    ),
    ("route-by-text", FILTER % "steps: [{decode: [{value: a}]}]", ["only a serde takes `decode`"]),
]


def main():
    report = Report()
    processing.plugin("route-by-text")
    for cases in sorted((ROOT / "plugins" / "cases").glob("*.yaml")):
        ended = wasm("test", PLUGINS / f"{cases.stem}.wasm", cases)
        report.case(cases.stem, [ended.stdout + ended.stderr] if ended.returncode else [], ended.stdout.count("ok "))
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory) / "test.yaml"
        schema = pathlib.Path(directory) / "count.avsc"
        schema.write_text('{"type": "long"}')
        file.write_text("""tests: [{name: it, steps: [{send: [{value: id 1}], expect: [{value: '1 n 1 AVRO "long"'}]}]}]""")
        ended = wasm("test", PLUGINS / "schema-tour.wasm", file, "--schema", f"n={schema}")
        report.case("schema files", [ended.stdout + ended.stderr] if ended.returncode else [], 1)
        for name, text, parts in FAILING:
            file.write_text(text)
            ended = wasm("test", PLUGINS / f"{name}.wasm", file)
            output = ended.stdout + ended.stderr
            wrong = [f"{part!r} is not in {output!r}" for part in parts if part not in output]
            wrong += [] if ended.returncode == 1 else [f"the exit code is {ended.returncode}"]
            report.case(f"reports {parts[0]!r}", wrong, len(parts))
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

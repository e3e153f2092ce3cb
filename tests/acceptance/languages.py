#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that the plugin guide works in every language, and that all SDKs pass the same test files.

    languages.py [--only rust,javascript,python,go]

For each language, the script runs the guide's `sh` blocks against a new node. A `text` block must equal the output of
the block before it. The script then builds the other examples and tests them with plugins/cases.
"""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

from tests.acceptance.processing import ROOT, Report, wait_for_http
from tests.feed import deployments
from tests.harness import plugin_projects
from tests.harness import server as harness
from tests.harness.plugin_projects import LANGUAGES, SOURCES, succeed

BLOCKS = re.findall(r"^```(\w+)\n(.*?)^```$", (ROOT / "docs/processing/plugin-guide.md").read_text(), re.M | re.S)
GUIDE_LANGUAGE = "--language python"
GUIDE_EXAMPLES = ("route-by-text", "sum-field")
OTHER_KINDS = ("joiner", "validator")
OTHER_EXAMPLES = ("page-views", "sdk-tour")
VALIDATED_RECORDS = 5000
# Edits of sum-field, for the languages whose JSON encoder refuses infinity. That is the usual start of a minimum, so a
# rejected first row must not get it encoded.
INFINITE_BEGIN = {
    "python": [('"sum": 0}', '"sum": float("inf")}')],
    "go": [("return total{} }", "return total{0, math.Inf(1)} }"), ('"fmt"', '"fmt"\n\t"math"')],
}
REJECTED_FIRST_ROW = """
deployment: {window: {type: tumbling, size_ms: 10, grace_ms: 0}, emit: update}
tests:
  - name: keeps the reason
    steps: [{send: [{key: a, value: {}}], rejected: [is not a number]}]
"""
# Edits of sdk-tour, for the languages that do not check types when they compile.
WRONG_ARGUMENTS = {
    "javascript": [('log("info"', 'log("loud"'), ('setTimer("wall-clock"', 'setTimer("wall"'), ("output: 1", 'output: "b"')],
    "python": [('log("info"', 'log("loud"'), ('set_timer("wall-clock"', 'set_timer("wall"'), ("output=1", 'output="b"')],
}
REJECTED_ARGUMENTS = """
tests:
  - name: names the argument
    steps:
      - send: [{key: a, value: inspect}, {key: a, value: alarm 1}, {key: a, value: copy x}]
        rejected: [the log level must be one of, the clock must be one of, the output must be a number]
"""
# Edits of route-by-text, for the SDKs that get packed batches. Each row is written when the next arrives, even in a later call.
DELAYED_ECHO = {
    "javascript": [
        ("export default", "let last = null;\nexport default"),
        (
            "if (row.text().includes(config.text))",
            """row.text();
            if (row.key) row.value.fill(42);
            if (last) output.emit(last.text(), "-".repeat(20000) + last.offset, { timestamp: last.timestamp });
            last = row;
            if (false)""",
        ),
    ],
    "python": [
        ("    parameters =", "    last = None\n    parameters ="),
        (
            'if config["text"] in row.text():',
            """row.text()
        if last := self.last:
            output.emit("**" if last.key else last.text(), "-" * 20000 + str(last.offset), timestamp=last.timestamp)
        self.last = row
        if False:""",
        ),
    ],
}
UNUSUAL_TEXTS = f"""
deployment: {{config: {{text: unused}}}}
tests:
  - name: keeps each text with its row
    steps:
      - send: [{{value_hex: "610062"}}, {{value_hex: "ff"}}, {{value: ""}}, {{value: null}}, {{value: "é🙂"}}, {{value: last, time: 9s}}]
        expect: [{{key_hex: "610062"}}, {{key: ""}}, {{key: "é🙂"}}]
        rejected: [not UTF-8, the value is null]
      - send: [{{value: plain}}, {{key: masked, value: ab}}, {{value: end}}]
        expect: [{{key: last, value: "{"-" * 20000}5", time: 9s}}, {{key: plain}}, {{key: "**"}}]
"""


def excerpts(language):
    """The guide's code must be part of an example, apart from its indentation."""

    def unindented(text):
        return re.sub(r"^\s+", "", text, flags=re.M)

    sources = [unindented(plugin_projects.example(language, name).read_text()) for name in GUIDE_EXAMPLES]
    quoted = [text for kind, text in BLOCKS if kind == language]
    if not quoted:
        return ["the guide has no code in this language"]
    return [f"not in an example: {text}" for text in quoted if not any(unindented(text) in it for it in sources)]


def guide(language, directory):
    (directory / "bin").mkdir()
    (directory / "bin" / "millstream").symlink_to(harness.binary().resolve())
    node = harness.Millstream(directory / "node").start()
    try:
        wait_for_http(node)
        environment = plugin_projects.environment(language)
        environment |= {"MILLSTREAM_URL": node.http, "MILLSTREAM_BOOTSTRAP": node.bootstrap}
        environment["PATH"] = f"{directory / 'bin'}{os.pathsep}{environment['PATH']}"
        output = None
        for kind, text in BLOCKS:
            if kind == "sh":
                script = text.replace(GUIDE_LANGUAGE, f"--language {language}")
                ended = subprocess.run(
                    ["timeout", str(plugin_projects.COMMAND_SECONDS_MAX), "bash", "-e", "-o", "pipefail", "-c", script],
                    cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                )  # fmt: skip
                if ended.returncode != 0:
                    return [f"{script}exited with {ended.returncode}:\n{ended.stdout}{ended.stderr}"]
                output = ended.stdout
            elif kind == "text" and output != text:
                return [f"the guide shows {text!r}, but the output is {output!r}"]
        return []
    finally:
        node.kill()


def kind(language, folder, name):
    succeed("init", folder, "--language", language, "--kind", name)
    succeed("test", plugin_projects.build(language, folder), folder / "test.yaml")


def bound_validator(directory):
    """A call has 10 ms. An interpreter must not lose good records to that limit, also right after it has started."""
    node = harness.Millstream(directory / "validating-node").start()
    try:
        api = wait_for_http(node)
        deployments.create_topic(api, "orders", {}, partitions=1)
        module = deployments.upload(api, directory / "validator" / "plugin.wasm")
        api.call("PUT", "/api/v1/topics/orders/plugins", {"validator": module, "config": {"fields": "id"}})
        records = [{"value": {"id": index, "text": "x" * 100}} for index in range(VALIDATED_RECORDS)]
        _, answer = api.call("POST", "/api/v1/topics/orders/records", {"records": [*records, {"value": {}}]})
        errors = [it["error"]["detail"] for it in answer["offsets"] if "error" in it]
        is_right = len(errors) == 1 and "is missing" in errors[0] and api.ends("orders") == [VALIDATED_RECORDS]
        return [] if is_right else [f"{len(errors)} records were refused: {errors[:3]}"]
    finally:
        node.kill()


def example(language, folder, name):
    """Replaces the source of an existing project, which saves installing the compiler again."""
    shutil.copyfile(plugin_projects.example(language, name), folder / SOURCES[language][0])
    succeed("test", plugin_projects.build(language, folder), ROOT / "plugins" / "cases" / f"{name}.yaml")


def edited(language, folder, name, edits, test):
    source = plugin_projects.example(language, name).read_text()
    for old, new in edits:
        assert old in source, old
        source = source.replace(old, new, 1)
    (folder / SOURCES[language][0]).write_text(source)
    (folder / "test.yaml").write_text(test)
    succeed("test", plugin_projects.build(language, folder), folder / "test.yaml")


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--only", default=",".join(LANGUAGES), help="languages, separated by commas")
    languages = parser.parse_args().only.split(",")
    if not set(languages) <= set(LANGUAGES):
        parser.error(f"the languages are {', '.join(LANGUAGES)}")
    report = Report()

    def case(name, check, *arguments):
        begin = time.monotonic()
        try:
            problems = check(*arguments) or []
        except harness.ServerError as error:
            problems = [str(error)]
        report.case(f"{name} ({time.monotonic() - begin:.0f} s)", problems, 1)

    for language in languages:
        with tempfile.TemporaryDirectory(prefix="millstream-languages-") as temporary:
            directory = pathlib.Path(temporary)
            case(f"{language}: the guide's code", excerpts, language)
            case(f"{language}: the guide's commands", guide, language, directory)
            for name in OTHER_KINDS:
                case(f"{language}: {name}", kind, language, directory / name, name)
            case(f"{language}: a validator on a topic", bound_validator, directory)
            for name in OTHER_EXAMPLES:
                case(f"{language}: {name}", example, language, directory / OTHER_KINDS[0], name)
            for title, name, edits, test in (
                ("an infinite start value", "sum-field", INFINITE_BEGIN, REJECTED_FIRST_ROW),
                ("wrong arguments", "sdk-tour", WRONG_ARGUMENTS, REJECTED_ARGUMENTS),
                ("unusual texts and kept rows", "route-by-text", DELAYED_ECHO, UNUSUAL_TEXTS),
            ):
                if language in edits:
                    case(f"{language}: {title}", edited, language, directory / OTHER_KINDS[0], name, edits[language], test)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

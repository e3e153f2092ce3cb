#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that ordinary Python works in plugins.

The programs in tests/cases/programs/python were written without knowledge of the SDK. As plugins, they must give what
CPython gives. All cases but the last edit one project, and must get by with its first interpreter.
"""

import ast
import base64
import json
import os
import pathlib
import random
import struct
import subprocess
import sys
import tempfile
import time
import zlib
from collections import Counter

from tests.acceptance.processing import ROOT, Report, wait_for_http, wait_processed, wait_until
from tests.feed import deployments
from tests.harness import plugin_projects
from tests.harness import server as harness
from tests.harness.api_client import Problem
from tests.harness.plugin_projects import succeed

PROGRAMS = {path.stem: path.read_text() for path in sorted((ROOT / "tests/cases/programs/python").glob("*.py"))}
REQUIREMENTS = "python-dateutil\nPyYAML\npyparsing\n"
OWN_PROGRAMS = {
    "dateutil": """
INPUTS = ["31 March 2024 00:30 UTC", "2024-01-31T23:00:00-05:00"]
def handle(text):
    from dateutil import parser, relativedelta, rrule, tz
    at = parser.parse(text).astimezone(tz.gettz("Europe/Berlin"))
    return [str(day + relativedelta.relativedelta(months=1)) for day in rrule.rrule(rrule.DAILY, at, count=2)]
""",
    "PyYAML": """
import yaml
INPUTS = ["a: &x [1, 2.5, yes, 2024-01-02]\\nb: *x"]
def handle(text):
    return yaml.safe_dump(yaml.safe_load(text))
""",
    "pyparsing": """
import pyparsing as pp
INPUTS = ["1 + (2 + 30)"]
SUM = pp.infix_notation(pp.common.integer, [("+", 2, pp.opAssoc.LEFT)])
def handle(text):
    return SUM.parse_string(text, parse_all=True).as_list()
""",
    "codecs": """
INPUTS = ["cp1252", "utf-16", "utf-8-sig", "idna", "shift_jis", "gb18030", "koi8-r", "unicode_escape"]
def handle(codec):
    return "bücher".encode(codec, "strict" if codec == "idna" else "namereplace").hex()
""",
}
NEWER = """from itertools import batched
type Texts = list[str]
INPUTS = [{"text": "abc"}]
def handle[T](value: T) -> Texts:
    return ["".join(pair) for pair in batched(f"{value["text"]}", 2)]
"""
RUNNER = """import json, millstream, program
class Runner(millstream.Transform):
    name = "runner"
    parameters = [millstream.Parameter("token", "", secret=True)]
    def transform(self, row, output):
        output.emit(json.dumps(program.handle(program.INPUTS[int(row.text())])), "")
"""
REFUSED = {
    'open("notes.txt")': "open: a plugin has no files: 'notes.txt'",
    'pathlib.Path("notes.txt").write_text("")': "open: a plugin has no files",
    "socket.socket()": "socket.socket: a plugin has no network",
    'os.environ["PATH"]': "os.environ['PATH']: a plugin has no environment",
    "time.sleep(1)": "time.sleep: a plugin cannot wait",
    'int("\\ud83d")': "invalid literal",
    "1 / 0": "ZeroDivisionError: division by zero (plugin.py, line 6)\n",
}
CHANCE = """
import datetime, logging, os, random, secrets, sys, uuid
INPUTS = [None]
own, seeded = random.Random(), random.Random(1)
logging.basicConfig(level=logging.DEBUG, format="%(message)s")
print("loading")
def handle(_):
    logging.debug("a detail")
    logging.error("a problem")
    print("a warning", file=sys.stderr)
    print("größe", 1, end="")
    numbers = [random.random(), own.random(), str(uuid.uuid4()), secrets.token_hex()]
    return [numbers, seeded.random(), datetime.datetime.now().timestamp(), dict(os.environ)]
"""
EARLY_CHANCE = """
import pathlib
assert os.path.isdir("data") and open("data/a.txt").read() == "é"
assert (pathlib.Path(__file__).parent / "data/a.txt").read_text() == pathlib.Path("data/a.txt").resolve().read_text()
early = [random.random(), own.random(), str(uuid.uuid4()), secrets.token_hex()]
def handle(value, late=handle):
    return [early, *late(value)[1:]]
"""
LATE_SERDE = """
import millstream
class Late(millstream.Serde):
    name = "late"
    def encode(self, value):
        from datetime import datetime
        from zoneinfo import ZoneInfo
        from local.zones import HOME
        at = datetime.strptime(value["at"], "%d.%m.%Y").replace(tzinfo=ZoneInfo(HOME))
        return f"{at.isoformat()} {value['id']}".encode("cp500")
    def decode(self, data):
        at, number = data.decode("cp500").split()
        return {"at": at, "id": int(number)}
"""
AGGREGATOR = """
from collections import Counter, defaultdict, deque
from dataclasses import dataclass
from decimal import Decimal
import millstream
@dataclass
class Totals:
    counts: Counter
    pairs: set
    recent: defaultdict
    cents: Decimal = Decimal(0)
class Numbers(millstream.Aggregator):
    name = "numbers"
    kept = 2
    def read(self, row):
        return row.json()
    def begin(self):
        return Totals(Counter(), set(), defaultdict(lambda: deque(maxlen=self.kept)))
    def fold(self, totals, number):
        totals.counts[number] += 1
        totals.pairs.add(divmod(number, 3))
        totals.recent[number % 2].append(number)
        totals.cents += number * Decimal("0.01")
        return totals
    def merge(self, left, right):
        raise NotImplementedError
"""
# Source for earlier SDKs repaired what JSON had changed, and used `encode` for its results.
JSON_HABITS = """
    def decode(self, encoded):
        return dict(json.loads(encoded))
    def fire(self, firing, total, output):
        output.emit(firing.key, self.encode(total))
"""


class Project:
    def __init__(self, folder):
        self.folder = folder
        self.interpreters = set()
        succeed("init", folder, "--language", "python")
        with open(folder / "requirements.txt", "a") as requirements:
            requirements.write(REQUIREMENTS)

    def build(self, source, files=None):
        """Every version names the libraries of all programs, in a function that never runs."""
        nodes = [node for text in (PROGRAMS | OWN_PROGRAMS).values() for node in ast.walk(ast.parse(text))]
        imports = [ast.unparse(node) for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]
        source += "\ndef libraries(): import ctypes; " + "; ".join(line for line in imports if "__future__" not in line)

        for name, text in {"plugin.py": source, **(files or {})}.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_text(text)

        module = plugin_projects.build("python", self.folder)
        (kept,) = self.folder.glob("build/interpreter-*.wasm")
        interpreter = kept.read_bytes()
        self.interpreters.add(zlib.crc32(interpreter) if module.read_bytes().startswith(interpreter) else None)
        return module

    def test(self, module, steps):
        (self.folder / "test.yaml").write_text(json.dumps({"tests": [{"name": "steps", "steps": steps}]}))
        succeed("test", module, self.folder / "test.yaml")


def same(found, expected):
    assert found == expected, f"{found!r} instead of {expected!r}"


def send(api, topic, records):
    return api.call("POST", f"/api/v1/topics/{topic}/records", {"records": records})[1]["offsets"]


def read(api, topic, count, query=""):
    path = f"/api/v1/topics/{topic}/records?from=earliest&limit=1000{query}"
    wait_until(lambda: len(api.get(path)["records"]) >= count, f"{topic} has {count} records")
    return api.get(path)["records"]


def deploy(api, name, module, **settings):
    deployments.create_topic(api, name, {"retention.ms": -1}, partitions=2)
    settings |= {"input": name, "from": "earliest", "output": f"{name}-out", "module": deployments.upload(api, module)}
    deployments.deploy(api, name, settings)


def bind(api, topic, role, module, partitions=1, **config):
    deployments.create_topic(api, topic, {}, partitions=partitions)
    api.call("PUT", f"/api/v1/topics/{topic}/plugins", {role: deployments.upload(api, module), "config": config})


def refusal(api, topic, record):
    try:
        return str(send(api, topic, [record]))
    except Problem as problem:
        return str(problem)


def example(name):
    return plugin_projects.example("python", name).read_text()


def program(project, source):
    module = project.build(RUNNER, {"program.py": source})

    script = "import json, program; print('\\n' + json.dumps([json.dumps(program.handle(x)) for x in program.INPUTS]))"
    command = [project.folder / ".venv/bin/python", "-B", "-c", script]
    ended = subprocess.run(command, cwd=project.folder, env={"TZ": "UTC"}, capture_output=True, check=True)
    results = json.loads(ended.stdout.splitlines()[-1])

    project.test(module, [{"send": [{"value": str(n)}], "expect": [{"key": text}]} for n, text in enumerate(results)])


def refused_calls(project):
    lines = ["import os, pathlib, socket, time", "def handle(call): call()", "INPUTS = ["]
    source = "\n".join([*lines, *(f"lambda: {call}," for call in REFUSED), "]"])

    steps = []
    for index, message in enumerate(REFUSED.values()):
        frames = f"(program.py:{index + 4})\n    at handle (program.py:2)\n    at transform (plugin.py:6)"
        steps.append({"send": [{"value": str(index)}] * 2, "rejected": [message, frames]})

    module = project.build(RUNNER, {"program.py": source})
    project.test(module, steps)
    for private in (os.environ["XDG_CACHE_HOME"], str(project.folder)):
        assert private.encode() not in module.read_bytes(), f"the module contains {private}"


def native_library(project):
    try:
        project.build(RUNNER, {"program.py": "import ctypes"})
    except harness.ServerError as error:
        assert "ctypes cannot be imported in WebAssembly" in str(error), error
    else:
        raise AssertionError("the build succeeded")


def newer_python(project):
    """The tests' own Python is usually older than the plugin's."""
    module = project.build(RUNNER, {"program.py": NEWER})
    project.test(module, [{"send": [{"value": "0"}], "expect": [{"key": '["ab", "c"]'}]}])

    try:
        project.build(RUNNER, {"program.py": NEWER + "\nmisspelt()"})
    except harness.ServerError as error:
        assert "name 'misspelt' is not defined" in str(error) and "program.py:7" in str(error), error
    else:
        raise AssertionError("the build succeeded")


def own_codec(project):
    source = example("sum-field").replace('return {"count": total', 'return Counter({"count": total')
    source = "import json\nfrom collections import Counter\n" + source.replace("+ amount}", "+ amount})")
    succeed("test", project.build(source + JSON_HABITS), ROOT / "plugins/cases/sum-field.yaml")


def chance_and_logs(project, node, name, files):
    api = wait_for_http(node)
    module = project.build(RUNNER, files)
    deploy(api, name, module)
    assert '"secret": true' in json.dumps(api.get(f"/api/v1/modules/{deployments.upload(api, module)}"))

    before = time.time()
    send(api, name, [{"value": 0, "partition": partition} for partition in (0, 1)])
    wait_processed(api, name, name)
    results = [json.loads(record["key"]) for record in read(api, f"{name}-out", 2, "&value_format=text")]

    same(len({number for numbers, *_ in results for number in numbers}), 8)
    for _, seeded, now, environment in results:
        same([seeded, environment], [random.Random(1).random(), {}])
        assert int(before) <= now <= time.time(), f"the plugin's time is {now}"

    logged = {entry["message"]: entry["level"] for entry in api.get(f"/api/v1/processors/{name}/logs")["entries"]}
    same(
        [logged.get(text) for text in ("a detail", "größe 1", "a warning", "a problem")],
        ["debug", "info", "warn", "error"],
    )


def partitioner(project, node):
    api = wait_for_http(node)
    module = project.build(example("dedicated-keys"))
    bind(api, "wide", "partitioner", module, 5, keys="big, ,größer")
    bind(api, "narrow", "partitioner", module, 1, keys="big")

    others = [None, *"abcdefgh"]
    written = send(api, "wide", [{"key": key, "value": 1} for key in ["big", "größer", *others]])
    same(
        [record["partition"] for record in written],
        [0, 1, *(2 + zlib.crc32((key or "").encode()) % 3 for key in others)],
    )

    reason = refusal(api, "narrow", {"value": 1})
    assert "needs more partitions" in reason and "plugin.py:18" in reason, reason


def serde(project, node):
    api = wait_for_http(node)
    bind(api, "readings", "value_serde", project.build(example("packed-reading")))
    reading = {"sensor": 65535, "degrees": -1.5}
    send(api, "readings", [{"value": reading}])

    same(read(api, "readings", 1)[0]["value"], reading)
    same(
        base64.b64decode(read(api, "readings", 1, "&value_format=base64")[0]["value"]), struct.pack(">Hd", 65535, -1.5)
    )
    for wrong in (65536, True, 1.5, "1"):
        assert "expected a sensor" in refusal(api, "readings", {"value": reading | {"sensor": wrong}}), wrong


def late_imports_on_a_topic(project, node):
    api = wait_for_http(node)
    bind(api, "late", "value_serde", project.build(LATE_SERDE, {"local/zones.py": "HOME = 'Asia/Tokyo'"}))

    same(send(api, "late", [{"value": {"at": "01.07.2024", "id": 2**70 + 1}}])[0].get("error"), None)
    same(read(api, "late", 1)[0]["value"], {"at": "2024-07-01T00:00:00+09:00", "id": 2**70 + 1})


def windows(project, node):
    api = wait_for_http(node)
    window = {"type": "tumbling", "size_ms": 1000, "grace_ms": 0}
    deploy(api, "numbers", project.build(AGGREGATOR), window=window, emit="final")

    chance = random.Random(1)
    records = [
        {"key": f"k{n % 5}", "value": chance.randrange(12), "timestamp": 5 * n, "partition": 0} for n in range(600)
    ]
    # Each kill comes in the middle of a window.
    for start in range(0, len(records), 150):
        if start:
            node.kill()
            api = wait_for_http(node.start())
        wait_processed(api, "numbers", "numbers")
        send(api, "numbers", records[start : start + 150])
        wait_processed(api, "numbers", "numbers")
    send(api, "numbers", [{"key": "end", "value": 0, "timestamp": 9000, "partition": 0}])

    panes = {}
    for record in records:
        panes.setdefault((record["key"], record["timestamp"] // 1000), []).append(record["value"])

    results = read(api, "numbers-out", len(panes))
    for result in results:
        numbers = panes.pop((result["key"], result["timestamp"] // 1000))
        expected = {
            "counts": Counter(map(str, numbers)),
            "pairs": [list(divmod(number, 3)) for number in sorted(set(numbers))],
            "recent": {str(rest): [number for number in numbers if number % 2 == rest][-2:] for rest in (0, 1)},
            "cents": f"{sum(numbers) / 100:.2f}",
        }
        same(result["value"], expected)


def cases(project, node):
    for name, source in (PROGRAMS | OWN_PROGRAMS).items():
        yield f"program {name}", lambda: program(project, source)

    yield "refused calls and their lines", lambda: refused_calls(project)
    yield "a library with native code", lambda: native_library(project)
    yield "code for a newer Python", lambda: newer_python(project)
    yield "an aggregator that expects JSON", lambda: own_codec(project)
    yield "time, random numbers and logs", lambda: chance_and_logs(project, node, "chance", {"program.py": CHANCE})
    yield "a partitioner", lambda: partitioner(project, node)
    yield "a serde", lambda: serde(project, node)
    yield "late imports on a topic", lambda: late_imports_on_a_topic(project, node)
    yield "windows across kill -9", lambda: windows(project, node)

    early = {"program.py": CHANCE + EARLY_CHANCE, "data/a.txt": "é"}
    yield "top-level random numbers beside a file", lambda: chance_and_logs(project, node, "early", early)
    yield "no edit changed the interpreter", lambda: same(len(project.interpreters), 1)

    reading = "assert open('a.txt').read() == open(os.path.dirname(__file__) + '/a.txt').read() == 'é'"
    files = {"program.py": CHANCE + reading, "a.txt": "é"}
    yield "top-level code that reads a file", lambda: chance_and_logs(project, node, "snapshot", files)


def main():
    report = Report()
    with tempfile.TemporaryDirectory(prefix="millstream-python-") as temporary:
        directory = pathlib.Path(temporary)
        os.environ["XDG_CACHE_HOME"] = str(directory / "cache")
        node = harness.Millstream(directory / "node").start()
        try:
            for name, check in cases(Project(directory / "project"), node):
                try:
                    check()
                    report.case(name, [], 1)
                except (AssertionError, Problem, harness.ServerError) as error:
                    report.case(name, [str(error)], 1)
        finally:
            node.kill()
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

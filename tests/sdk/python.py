#!/usr/bin/env python3
"""Tests the parts of the Python SDK that need no WebAssembly: stored accumulators, and how a build reads a project."""

import array
import enum
import ipaddress
import json
import math
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import unittest
import uuid
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from functools import partial
from types import SimpleNamespace

SDK = pathlib.Path(__file__).resolve().parents[2] / "plugins" / "sdk" / "python"
sys.path.insert(0, str(SDK))

from millstream import plain_json, storage  # noqa: E402

SEEDS = 3000
PLUGIN = SimpleNamespace(size=2)

Pair = namedtuple("NamedOtherwise", "left right")
Colour = enum.Enum("Colour", "RED GREEN")
Rights = enum.IntFlag("Rights", "READ WRITE")


@dataclass(frozen=True, slots=True)
class Frozen:
    item: object


@dataclass
class Box:
    item: object


class Slotted:
    __slots__ = ("item", "unset")

    def __init__(self, item):
        self.item = item


class Counting(OrderedDict):
    def __init__(self, writes):
        self.writes = writes

    def __setitem__(self, key, value):
        self.writes += 1
        super().__setitem__(key, value)


LEAVES = [
    None, True, False, 0, 1, -7, 2**64, -(2**20000), 1.0, -0.0, 0.1, 1e300, math.inf, -math.inf, math.nan, 1j,
    "", "1", "set", "same", "python:", 'é🙂"\\\0', "\ud83d", "\ud83d\ude42", b"", b"\xff\0",
    Decimal("1.50"), Decimal("-0"), Decimal("Infinity"), Fraction(1, 3), uuid.UUID(int=7), range(1, 9, 2),
    date(1, 2, 3), time(4, 5, tzinfo=UTC), datetime(2024, 10, 27, 2, 30, 0, 7, fold=1), timedelta(-1, 2, 3),
    datetime(2024, 1, 1, tzinfo=timezone(timedelta(hours=1), "CET")), ipaddress.ip_network("10.0.0.0/8"),
    Colour.RED, Rights.READ | Rights.WRITE, re.compile("a+", re.I),
]  # fmt: skip


def any_key(chance, depth):
    if depth <= 0 or chance.random() < 0.6:
        return chance.choice(LEAVES)

    items = tuple(any_key(chance, depth - 1) for _ in range(chance.randrange(3)))
    return chance.choice([items, frozenset(items), Frozen(items), Pair(items, 1)])


def any_value(chance, depth, made):
    """Some values appear twice."""
    if depth == 0 or chance.random() < 0.2:
        return chance.choice(made) if made and chance.random() < 0.3 else any_key(chance, depth)

    items = [any_value(chance, depth - 1, made) for _ in range(chance.randrange(4))]
    entries = {any_key(chance, depth - 1): item for item in items}
    fields = dict(zip(["a", "1", "state"], items))
    others = [
        tuple(items), deque(items, chance.choice([None, 5])), set(entries), entries, OrderedDict(entries), Counter(entries),
        defaultdict(list, entries), defaultdict(lambda: [depth], fields), Box(items), Slotted(entries), Pair(items, fields),
        bytearray(b"ab"), array.array("d", [0.5]),
    ]  # fmt: skip

    made.append(chance.choice(others if chance.random() < 0.6 else [items, fields]))
    return made[-1]


def shape(value, seen):
    """Equality would overlook types, order, shared parts and the sign of zero."""
    if isinstance(value, list | dict | set | deque | Box | Slotted | bytearray):
        if id(value) in seen:
            return f"#{seen[id(value)]}"
        seen[id(value)] = len(seen)

    match value:
        case dict():
            default = value.default_factory() if isinstance(value, defaultdict) else None
            parts = [default, *(shape(entry, seen) for entry in value.items())]
        case set() | frozenset():
            parts = sorted(shape(item, seen) for item in value)
        case list() | tuple() | deque():
            parts = [getattr(value, "maxlen", None), *(shape(item, seen) for item in value)]
        case Box() | Frozen() | Slotted():
            parts = [shape(value.item, seen)]
        case _:
            parts = [hex(value) if type(value) is int else repr(value)]
    return f"{type(value).__name__}({', '.join(map(str, parts))})"


def restored(value):
    return storage.loads(PLUGIN, storage.dumps(PLUGIN, value))


def in_project(files, script, guest_version=sys.version_info[:2]):
    """Runs a script in a process of its own, after the build has examined the files."""
    start = f"""
import pathlib, sys
sys.path.append({str(SDK)!r})
from millstream import errors, project, storage
project.GUEST_VERSION = {guest_version}
project.START_SECONDS_MAX = {-1 if "slow.py" in files else 3600}
try:
    found = project.examine(pathlib.Path.cwd())
except Exception as error:
    sys.exit(errors.describe(error))
if found.local_error:
    sys.exit(f"left to the guest with {{found.libraries}}: {{found.local_error}}")
import plugin
"""
    validator = "\nimport millstream\nclass Check(millstream.Validator):\n    name = 'check'\n    validate = print\n"
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            path = pathlib.Path(folder, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text + validator if name == "plugin.py" else text)
        ended = subprocess.run([sys.executable, "-c", start + script], cwd=folder, capture_output=True, text=True)
    return (ended.stderr if ended.returncode else ended.stdout).strip()


class Accumulators(unittest.TestCase):
    def test_any_nesting_comes_back(self):
        for seed in range(SEEDS):
            value = any_value(random.Random(seed), 1 + seed % 5, [])
            self.assertEqual(shape(restored(restored(value)), {}), shape(value, {}), f"seed {seed}")

    def test_plain_json_is_stored_as_it_is_even_if_it_looks_tagged(self):
        for text in ['{"count":2,"sum":4.0,"é":[null,{}]}', '["set",1]', '"python:1"', "18446744073709551616"]:
            self.assertEqual(storage.dumps(PLUGIN, json.loads(text)), text.encode())
            self.assertEqual(storage.loads(PLUGIN, text.encode()), json.loads(text))

    def test_the_stored_form_stays_the_same(self):
        box = Box({1})
        value = {1: (Decimal("1.50"), b"a", math.inf), 2: [box, box, Counter("a")]}
        stored = (
            b'python:["dict",[1,["tuple",["Decimal","1.50"],["bytes","YQ=="],["float","inf"]]],'
            b'[2,["list",["new","__main__:Box",{"state":{"item":["set",1]}}],["same",2],'
            b'["new","collections:Counter",{"entries":{"a":1}}]]]]'
        )
        self.assertEqual(storage.dumps(PLUGIN, value), stored)
        self.assertEqual(storage.loads(PLUGIN, stored), value)

    def test_factories_keep_what_they_refer_to(self):
        def tree():
            return defaultdict(tree)

        numbers = defaultdict(lambda: len(numbers), a=0)
        plugin = PLUGIN
        recent = storage.dumps(PLUGIN, defaultdict(lambda: deque(maxlen=plugin.size)))

        self.assertEqual(restored(tree())[1][2][3], {})
        self.assertEqual(list(map(restored(numbers).__getitem__, "bca")), [1, 2, 0])
        self.assertEqual(storage.loads(SimpleNamespace(size=9), recent)[0].maxlen, 9)
        self.assertEqual(restored(defaultdict(partial(deque, maxlen=3)))[0].maxlen, 3)

    def test_a_lambda_is_found_after_an_edit(self):
        def run(lambdas, script):
            return in_project({"plugin.py": f"def begin(): return [{lambdas}]"}, script)

        stored = run("lambda: 1, lambda: 2", "print(storage.dumps(None, plugin.begin()[1]))")
        call = f"print(storage.loads(None, {stored})())"

        self.assertEqual(run("\nlambda: 0, lambda: 1, lambda: 2", call), "2")
        self.assertEqual(run("lambda: 1, lambda: 3", call), "3")
        self.assertIn("needs begin.<locals>.<lambda>, which has changed", run("lambda: 1", call))

    def test_restoring_does_not_run_the_methods_of_a_subclass(self):
        counting = Counting(10)
        counting["a"] = 1
        self.assertEqual(vars(restored(counting)), {"writes": 11})
        self.assertEqual(restored(counting), {"a": 1})

    def test_what_cannot_come_back_is_named(self):
        class Local:
            pass

        cases = {
            "generator": (n for n in ()),
            "Local": Local(),
            "type object": object(),
            r"re.Match \(in Box": Box(re.match("", "")),
        }
        for name, value in cases.items():
            self.assertRaisesRegex(TypeError, name, storage.dumps, PLUGIN, {"a": [value]})

    def test_nesting_is_limited(self):
        value = 0
        for _ in range(storage.DEPTH_MAX):
            value = {1: value}

        self.assertEqual(restored(value), value)
        self.assertRaisesRegex(ValueError, "levels deep", restored, [value])

    def test_results_are_plain_json(self):
        value = {
            1: {"b", "a"},
            (1, "x"): Box(Decimal("1.50")),
            date(2024, 1, 2): [math.inf, b"a", Colour.RED, Slotted(deque())],
        }
        expected = {"1": ["a", "b"], '[1,"x"]': {"item": "1.50"}, "2024-01-02": [None, "YQ==", 1, {"item": []}]}
        self.assertEqual(json.loads(plain_json.dumps(value)), expected)

    def test_keys_with_the_same_text_give_pairs(self):
        for key, name in [(1, "1"), (-1e30, "-1e+30"), (None, "null"), (True, "true"), ((1,), "[1]")]:
            self.assertEqual(json.loads(plain_json.dumps([{key: 2, name: 3}])), [[[json.loads(name), 2], [name, 3]]])
        self.assertEqual(plain_json.dumps({True: 2, Colour.RED: 3}), b'{"true":2,"1":3}')


class Projects(unittest.TestCase):
    def test_imports_decide_what_is_included(self):
        files = {
            "plugin.py": "import re, shlex\nfrom statistics import own\ndef late():\n    from rules.eu import vat\n",
            "statistics.py": "own = 1\nif __name__ == '__main__':\n    import argparse",
            "rules/eu/vat.py": "from .. import rates",
            "rules/rates.py": "def late():\n    from html import escape, parser",
            "test_plugin.py": "import unittest",
        }
        script = "print(*sorted(found.program.sources), found.required, found.libraries, found.snapshot_reason)"
        expected = "plugin.py rules/eu/vat.py rules/rates.py statistics.py ['shlex'] ['html', 'html.parser', 'shlex'] None"
        self.assertEqual(in_project(files, script), expected)

    def test_what_an_instance_cannot_repeat_runs_during_the_build(self):
        for reason, files in {
            "reads rates.csv": {"plugin.py": "open(__file__.replace('plugin.py', 'rates.csv'))", "rates.csv": ""},
            "reads data": {"plugin.py": "import os\nos.listdir('data')", "data/a": ""},
            "reads .*rules": {"plugin.py": "__import__('RULES'.lower())", "rules.py": ""},
            "takes": {
                "plugin.py": "import slow",
                "slow.py": "from time import process_time as t\ns = t()\nwhile t() == s: pass",
            },
        }.items():
            self.assertRegex(in_project(files, "print(found.snapshot_reason)"), f"^{reason}")

    def test_slow_code_with_varying_values_runs_in_each_instance(self):
        imports = "import datetime, random, time, uuid\n"
        for call in ["uuid.uuid4()", "random.randint(1, 6)", "datetime.datetime.now()", "time.strftime('%Y')"]:
            files = {"plugin.py": "import slow", "slow.py": imports + call}
            found = in_project(files, "print(found.snapshot_reason, found.varying_use)")
            self.assertIn(f"None `{call}` (slow.py:2)", found)

        fixed = "import logging; logging.warning(time.gmtime(0)); random.Random(); random.seed(1); random.random()"
        found = in_project({"plugin.py": "import slow", "slow.py": imports + fixed}, "print(found.snapshot_reason)")
        self.assertRegex(found, "^takes")

    def test_varying_values_beside_files_are_never_frozen(self):
        def examined(reading, text=""):
            files = {"plugin.py": f"import os, secrets\n{reading}\nID = secrets.token_hex()", "data/a": text}
            return in_project(files, "print(found.snapshot_reason, *found.program.data)")

        self.assertEqual(examined("open('data/a', 'rb')"), "None data/a")
        self.assertRegex(examined("os.listdir('data')"), r"^FrozenValueError: .*token_hex.*plugin.py:3.*reads data")
        self.assertRegex(examined("open('data/a')", "a" * (2 << 20)), "^FrozenValueError: .*more than 1 MiB")

    def test_a_library_whose_files_do_not_fit_is_named(self):
        script = """
import os, atlas
from millstream import files, libraries
libraries.COMPRESSED_BYTES_MAX = 0
assert "atlas" in libraries._pack_installed_packages()
path = os.path.abspath("atlas/map")
assert files.exists(path) and files.read(path) == b"roads"
os.remove(path)
files.read(path)
"""
        found = in_project({"plugin.py": "", "atlas/__init__.py": "", "atlas/map": "roads"}, script)
        self.assertRegex(found, "RuntimeError: the module lacks .*atlas/map, because .* too large$")

    def test_errors_have_only_the_frames_of_the_project(self):
        files = {"plugin.py": "import rules\nrules.read()", "rules.py": "import json\ndef read():\n    json.loads('')"}
        frames = r"\n    at read \(rules.py:3\)\n    at <module> \(plugin.py:2\)$"

        self.assertRegex(in_project(files, ""), r"^JSONDecodeError: .* \(plugin.py, line 2\)" + frames)
        self.assertRegex(in_project({"plugin.py": "\nx = = 1"}, ""), r"^SyntaxError: .*\n.*\(plugin.py:2\)$")

    def test_code_that_a_later_python_may_run_is_left_to_the_guest(self):
        def examined(source):
            return in_project({"plugin.py": source, "rules.py": "import html", "rates.txt": ""}, "", guest_version=(3, 99))

        self.assertRegex(examined("import rules\nfrom itertools import later"), r"^left to the guest with \['html'\]: ImportError")
        self.assertRegex(examined("import rules\nlater syntax\ndef f():\n    import shlex"), r"^left .* \['html', 'shlex'\]: SyntaxError")
        self.assertRegex(examined("import not_installed"), "^ModuleNotFoundError")
        self.assertRegex(examined("open('rates.txt'); later"), "^NameError")


if __name__ == "__main__":
    unittest.main()

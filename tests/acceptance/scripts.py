#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Tests the committed JavaScript interpreter: module syntax, errors, globals, accumulators and the step `script`.

It needs neither npm nor a node. Node gives the expected results of tests/cases/programs/expressions.txt.
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from tests.acceptance.processing import ROOT, Report
from tests.harness.script_modules import SDK, module, run, run_file

STATELESS = {"state": False, "expire_after_ms": None}
STATEFUL = {"state": True, "expire_after_ms": None}
EXPIRING = {"state": True, "expire_after_ms": 10_000}
EVALUATE = "export default (record) => [eval(record.key)];"

# Each gives 1.
MODULES = [
    "(record) => 1",
    "\ufeff#!/usr/bin/env node\r\nexport default function () {\r\n  return 1;\r\n}\r\n",
    "const one = f.name.length\nexport default function f() { return one }\n[0].map(String)",
    "export const a = 1; export function f() { return a }\nexport { a as b, f as default };",
    'const a = t(b("1"));\nimport {\n toText as t, // }\n toBytes as b,\n} from "millstream"\nexport default () => +a',
    'import*as m from"millstream";import c,{hash}from"crypto";import"node:url";export default()=>+(c.hash===hash&&!!m.log)',
    '/* export default 2\né */ const a = `\nexport default 3 é🙂`, b = /import "x"/; export default () => +a.includes("export")',
    "const a = { import: 1, export: 0 }; export\n/* now */ default () => a.import + a.export // end",
    "const async = (a) => a.async; /* async function */ export default () => async ({ async: 1 })",
]
REFUSED = {
    "\nconst é = = 1;": "script.js:2:11: SyntaxError",
    'import { log } from "millstream";\r\n\r\n  foo bar': "script.js:3:7: SyntaxError",
    "export default {\n": "script.js:1:17: SyntaxError",
    "\n\nconst a = /(/;\nlet b;": "script.js:3:13: SyntaxError",
    '\n import fs from "node:fs";': 'script.js:2:2: cannot import "node:fs": no plugin has this module',
    'import { Socket } from "node:net";': '"node:net" has no export Socket in a plugin; it has BlockList, isIP',
    '\nrequire("crypto").scryptSync("a", "b", 8, { N: 3 });': "script.js:2:",
    'import { nope } from "millstream";': 'script.js:1:1: "millstream" has no export nope',
    "export default 1;\nexport default 2;": "script.js:2:1: SyntaxError",
    "\n  missing();": "script.js:2:3: ReferenceError: missing is not defined",
    "const a = await 1;": "cannot use await",
    '// async f\nconst a = { async: "async () => 1" };\n  async function f() { await 1; }': "script.js:3:3: a script cannot wait",
    "const f = async (\n  a,\n) => a;": "script.js:1:11: a script cannot wait",
    "class A {\n  static async *f() {}\n}": "script.js:2:10: a script cannot wait",
    "let a;\nPromise.resolve(1).then((b) => (a = b));": "script.js:2:",
    "export default 1;": "script.js:1:1: the file needs `export default`",
    'import { aggregator } from "millstream";\nexport default aggregator({\n name: "a", read: Number, begin: Array,\n fold: Array });':
        "script.js:2:16: TypeError: the aggregator needs the function merge(left, right), which",
}
UNAVAILABLE = {
    "require('fs')": 'require("fs") is not available',
    "require('node:dns')": 'require("node:dns") is not available in a plugin; no plugin has this module',
    "require('lodash')": "libraries need `millstream wasm build`",
    "fetch()": "fetch is not available",
    "setTimeout(() => {})": "setTimeout is not available",
    "crypto.subtle.digest()": "crypto.subtle.digest is not available",
    "require('crypto').createHash('md4')": 'createHash("md4") is not available',
    "new TextDecoder('gbk')": "TextDecoder does not support the encoding gbk",
    "(1).toLocaleString('th')": "toLocaleString does not support the locale th in a plugin; it supports en-US, en-GB",
    "new Date().toLocaleString('en', { era: 'long' })": "toLocaleString does not support the option era",
    "new Date().toLocaleString('en', { timeZone: 'Mars' })": "the time zone Mars",
    "'日'.localeCompare('a')": "localeCompare does not support the character",
    "new Intl.Locale()": "Intl.Locale is not available",
    "Promise.resolve()": "got a Promise",
    "record.key = 'a'": "can change only the value",
}
FAILING = """import { transform } from "millstream";
function check(row) {
  if (row.text() === "own") throw new Error("too small");
  if (row.text() === "call") row.nothing();
  const { a } = row.json();
  return a.b.c;
}
export default transform({ name: "failing", transform(row) { check(row); } });
"""
AGGREGATOR = """import { aggregator } from "millstream";
class Total { sum = 2n ** 64n; add(amount) { this.sum += BigInt(amount); } }
export default aggregator({
  name: "typed",
  read: (row) => row.json(),
  begin: () => ({ seen: new Set(), counts: new Map(), total: new Total(), at: new Date(0), bytes: Buffer.from("a") }),
  fold(all, number) {
    all.seen.add(number);
    all.counts.set(number, (all.counts.get(number) ?? 0) + 1);
    all.total.add(number);
    all.at.setTime(all.at.getTime() + all.bytes.readUInt8());
    return all;
  },
  merge: (left) => left,
});
"""
COUNTER = """export default function* (record, state) {
  state.seen ??= new Set();
  yield state.seen.add(record.value).size;
  if (record.value === "throw") throw new RangeError("no");
  if (record.value === "weak") state.weak = new WeakSet();
}
"""


def in_any_batches(folder, component, steps, **deployment):
    """Runs the steps one by one, and then as one step."""
    whole = {name: [item for step in steps for item in step.get(name, [])] for name in ("send", "expect", "rejected")}
    return run(folder, component, steps, [whole], **deployment)


def gives(record, *values):
    return {"send": [record], "expect": [{"value": value} for value in values]}


def rejects(record, reason):
    return {"send": [record], "rejected": [reason]}


def examples(folder):
    for source in sorted(SDK.glob("examples/*.js")):
        cases = ROOT / "plugins/cases" / f"{source.stem}.yaml"
        yield run_file(folder, module(folder, source.read_text()), cases)


def module_syntax(folder):
    for code in MODULES:
        yield run(folder, module(folder, code, STATELESS), [gives({"value": 0}, 1)])


def refused_programs(folder):
    programs = [(code, None, reason) for code, reason in REFUSED.items()]
    programs += [("async () => 1", STATELESS, "cannot be async"), ("(record, state) => 1", STATELESS, "state: true")]

    for code, step, reason in programs:
        output = "".join(run(folder, module(folder, code, step), [gives({"value": 0})]))
        yield [] if reason in output else [f"{code!r} gave {output!r}"]


def lines_in_errors(folder):
    steps = [
        rejects({"value": "own"}, "too small\n    at check (script.js:3:"),
        rejects({"value": "call"}, "row.nothing();\n    at check (script.js:4:"),
        rejects({"value": "{"}, "at check (script.js:5:"),
        rejects({"value": "null"}, "at check (script.js:5:"),
        rejects({"value": "{}"}, "at check (script.js:6:"),
    ]
    yield run(folder, module(folder, FAILING), steps)

    code = FAILING.replace("row.nothing()", 'row.value.split(":")')
    yield run(folder, module(folder, code), [rejects({"value": "call"}, "keys and values are bytes; toText(bytes)")])

    # The same file as `code` in a pipeline. Outside one, a plugin gets only the settings that it declares.
    code = FAILING.replace("name:", "parameters: { script_lines_above: {} }, name:")
    steps = [rejects({"value": "own"}, "at check (script.js:13)")]
    yield run(folder, module(folder, code), steps, config={"script_lines_above": "10"})


def waiting_for_promises(folder):
    """The result would never be written, and the record would count as dropped."""
    code = """import { transform } from "millstream";
        export default transform({ name: "waiting", transform(row, output) {
          if (row.text() === "then") Promise.resolve("late").then((text) => output.emit(null, text));
          else if (row.text() === "timer") new Promise((resolve) => setTimeout(resolve));
          else if (row.text() === "reject") return Promise.reject(new Error("too small"));
          else output.forward(row);
        } });"""
    steps = [
        rejects({"value": "then"}, "would never run\n    at transform (script.js:3:"),
        gives({"value": "plain"}, "plain"),
        rejects({"value": "timer"}, "setTimeout is not available in a plugin"),
        rejects({"value": "reject"}, "too small\n    at transform (script.js:5:"),
    ]
    yield in_any_batches(folder, module(folder, code), steps)


def rows_of_a_file(folder):
    code = """import { transform } from "millstream"; import { format } from "util";
        export default transform({ name: "rows", transform: (row, output) => output.emit(null, eval(`${Buffer.from(row.key)}`)) });"""
    large = '{"id":9007199254740993,"list":[-18446744073709551615]}'
    results = {
        "JSON.stringify(row.json())": large,
        "JSON.stringify(row.json(), (name, item) => item)": large,
        "JSON.stringify(row.json(), ['id'], 1)": '{\n "id": 9007199254740993\n}',
        "JSON.stringify(row.json().id, (name, item) => typeof item)": '"bigint"',
    }
    steps = [gives({"key": key, "value": large}, result) for key, result in results.items()]
    steps.append(rejects({"key": "row.json().id / 2", "value": large}, "Number(value) rounds it"))

    shown = {
        "throw format(row)": "Row { key: 'throw format(row)', value: 'é', headers: [ [ 'a', 'b' ] ], timestamp: ",
        "throw format(Object.assign(Error('no', { cause: 1 }), { code: 2 }))": " { code: 2, cause: 1 }",
        "throw format(Uint8Array.of(65, 0), row.value)": "[ 65, 0 ] Uint8Array(2) [ 195, 169 ] (text 'é')",
        "const a = []; a.push(a); throw format(a)": "[ [Circular] ]",
    }
    steps += [rejects({"key": key, "value": "é", "headers": {"a": "b"}}, text) for key, text in shown.items()]
    yield in_any_batches(folder, module(folder, code), steps)


def globals_as_in_node(folder):
    expressions = (ROOT / "tests/cases/programs/expressions.txt").read_text().splitlines()
    program = f"for (const code of {json.dumps(expressions)}) console.log(JSON.stringify([eval(code)]))"
    environment = {**os.environ, "TZ": "UTC", "LC_ALL": "en_US.UTF-8"}
    results = subprocess.check_output(["node", "-e", program], env=environment).splitlines()

    tests = [
        [{"send": [{"key": code, "value": 0}], "expect": [{"value_hex": result.hex()}]}]
        for code, result in zip(expressions, results, strict=True)
    ]
    tests += [[rejects({"key": code, "value": 0}, reason)] for code, reason in UNAVAILABLE.items()]
    tests += [[gives({"key": "process.env", "value": 0}, [{}])]]
    tests += [[{"wait": "1h", **gives({"key": "new Date() - require('millstream').now()", "value": 0}, [0])}]]
    yield run(folder, module(folder, EVALUATE, STATELESS), *tests)


def modules_of_the_manual(folder):
    manual = (ROOT / "docs/reference/sdk-javascript.md").read_text()
    rows = [[re.findall("`(.*?)`", cell) for cell in row] for row in re.findall(r"^\| (`node:.*?) \| (.*?) \|", manual, re.M)]
    names = {name: members for modules, members in rows for name in modules}

    missing = f"Object.entries({json.dumps(names)}).flatMap(([name, all]) => all.filter((one) => !(one in require(name))))"
    steps = [gives({"key": missing, "value": 0}, [[]])]
    steps += [rejects({"key": "require('a')", "value": 0}, f"can import millstream, {', '.join(names)};")]
    yield run(folder, module(folder, EVALUATE, STATELESS), steps)


def random_numbers_and_the_log(folder):
    code = "const early = Math.random(); () => { console.log('drew %s', early, crypto.randomUUID(), { a: 1n }); }"
    # Only a test that fails shows its log.
    failing = [gives({"value": 0}, "nothing")]
    output = "".join(run(folder, module(folder, code, STATELESS), failing, failing))

    drawn = {word for words in re.findall(r"drew (\S+) (\S{36}) \{ a: 1n \}", output) for word in words}
    yield [] if len(drawn) >= 4 else [output]


def accumulators(folder):
    result = (
        '{"seen":[1,2],"counts":{"1":2,"2":1},"total":{"sum":18446744073709551620},'
        '"at":"1970-01-01T00:00:00.291Z","bytes":{"type":"Buffer","data":[97]}}'
    )
    steps = [gives({"key": "a", "value": number, "time": 1}) for number in (1, 2, 1)]
    steps.append(gives({"key": "a", "value": 0, "time": 10}, result))

    window = {"type": "tumbling", "size_ms": 10, "grace_ms": 0}
    yield in_any_batches(folder, module(folder, AGGREGATOR), steps, window=window, emit="final")


def storage_after_each_record(folder):
    """The result counts the records that got the very object of the record before them."""
    code = """import { aggregator } from "millstream";
        let last;
        const fold = (all) => (last = { unstored: all.unstored + (all === last) });
        export default aggregator({ name: "same", read: () => 0, begin: () => ({ unstored: 0 }), fold, merge: (left) => left });"""
    records = [{"key": "a", "value": 0, "time": time} for time in (1, 2, 3, 10)]
    step = {"send": records, "expect": [{"value": {"unstored": 0}}]}

    window = {"type": "tumbling", "size_ms": 10, "grace_ms": 0}
    yield run(folder, module(folder, code), [step], window=window, emit="final")


def records_of_a_step(folder):
    large = '{"id":-9007199254740993,"list":[18446744073709551615,1e+21,9007199254740991]}'
    precise = '{"total":12345678901234567.89,"rate":1.000000000000000000001,"count":1}'
    alike = '[{"sum":12345678901234567.89},{"sum":12345678901234567.88}]'
    steps = [
        gives({"value": large}, large),
        gives({"value": precise}, precise),
        gives({"value": alike}, alike),
        gives({"value": "é🙂 text"}, '"é🙂 text"'),
        gives({"value": ""}, '""'),
        gives({"value": "null"}, None),
        {"send": [{"key_hex": "ff", "value_hex": "fe00"}], "expect": [{"key_hex": "ff", "value_hex": "fe00"}]},
        {"send": [{"key": "gone", "value": None}], "expect": [{"key": "gone", "value": None}]},
        gives({"value": "drop"}),
        gives({"value": [1, 2]}, [1, 2]),
    ]
    code = 'export default ({ value }) => value === "drop" ? undefined : value'
    yield in_any_batches(folder, module(folder, code, STATELESS), steps)

    # A number that cannot be told from another is rounded, and never gets that one's digits.
    nested = '{"sum":1.000000000000000001,"of":{"sum":1},"all":[2.000000000000000001,2.000000000000000002]}'
    changed = '{"sum":1.000000000000000001,"of":{"sum":1},"all":[2]}'
    code = "export default ({ value }) => ({ ...value, all: value.all.slice(1) })"
    yield run(folder, module(folder, code, STATELESS), [gives({"value": nested}, changed)])

    record = {"key": "é", "value": 1, "headers": {"a": "b"}, "time": 5}
    seen = {"key": "é", "value": 1, "headers": {"a": "b"}, "timestamp_ms": 5}
    steps = [{"send": [record], "expect": [{**record, "value": seen}]}]
    steps += [gives({"key": key, "value": 1}, {**seen, "key": key, "headers": {}}) for key in ("", None)]
    yield in_any_batches(folder, module(folder, "(record) => record", STATELESS), steps)

    code = "export default function* ({ value }) { yield; yield* value; }"
    yield run(folder, module(folder, code, STATELESS), [gives({"value": [1, None, {}]}, 1, None, {})])


def state_of_a_step(folder):
    steps = [
        gives({"key": "a", "value": 1}, 1),
        gives({"key": "b", "value": 2}, 1),
        rejects({"key": "a", "value": "throw"}, "line 14: RangeError: no\n    at script:14"),
        rejects({"key": "a", "value": "weak"}, "WeakSet cannot be stored"),
        rejects({"value": 1}, "the record has no key"),
        gives({"key": "a", "value": 3}, 2),
        gives({"key": "a", "value": None}, None),
        gives({"key": "a", "value": 4}, 1),
    ]
    for options in (STATEFUL, EXPIRING):
        yield in_any_batches(folder, module(folder, COUNTER, options), steps, config={"script_lines_above": "10"})


def expiry(folder):
    # The record at 1 s is out of order, so the state of a lasts until 18 s. The record at 17 s extends that to 27 s.
    records = [("a", 8, 1), ("a", 1, 2), ("b", 16, 1), ("a", 17, 3), ("b", 25, 2), ("b", 27, 3), ("a", 28, 1)]
    # A key that lags is not idle. Its state lasts until 38 s.
    records += [("c", 1, 1), ("c", 2, 2), ("c", 3, 3), ("c", 38, 1)]
    steps = [gives({"key": key, "value": second, "time": f"{second}s"}, count) for key, second, count in records]
    yield in_any_batches(folder, module(folder, COUNTER, EXPIRING), steps)


def work_on_first_use(folder):
    """Building the table takes several times what a serde's call may use."""
    code = """import { serde, toBytes } from "millstream";
        let squares;
        const encode = (number) => toBytes(String((squares ??= Array.from({ length: 100_000 }, (_, n) => n * n))[number]));
        export default serde({ name: "squares", encode, decode: () => 0 });"""
    yield run(folder, module(folder, code), [gives({"value": 3}, 9), gives({"value": 4}, 16)])


def first_use_after_an_endless_loop(folder):
    code = """let squares;
        export default ({ value }) => {
          while (value === "loop");
          return value && (squares ??= Array.from({ length: 100_000 }, (_, n) => n * n))[value];
        };"""
    steps = [gives({"value": 0}, 0), rejects({"value": "loop"}, "CPU time"), gives({"value": 3}, 9)]
    yield run(folder, module(folder, code, STATELESS), steps, call_time_ms=10)


def main():
    report = Report()
    checks = [examples, module_syntax, refused_programs, lines_in_errors, globals_as_in_node, random_numbers_and_the_log]
    checks += [first_use_after_an_endless_loop, storage_after_each_record, modules_of_the_manual, waiting_for_promises]
    checks += [rows_of_a_file, accumulators, records_of_a_step, state_of_a_step, expiry, work_on_first_use]

    with tempfile.TemporaryDirectory(prefix="millstream-scripts-") as temporary:
        for check in checks:
            results = list(check(pathlib.Path(temporary)))
            report.case(check.__name__.replace("_", " "), sum(results, []), len(results))
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

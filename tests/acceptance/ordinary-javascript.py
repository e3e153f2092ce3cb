#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that ordinary JavaScript and TypeScript give the same results in a plugin as under Node.

It builds the programs in tests/cases/programs/javascript, five common libraries and each kind of plugin. It needs npm.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from tests.acceptance.processing import ROOT, Report
from tests.harness.plugin_projects import build, succeed, wasm
from tests.harness.script_modules import SDK, module, run, run_file

PROGRAMS = ROOT / "tests/cases/programs/javascript"
PACKAGES = ["lodash@4.18.1", "dayjs@1.11.23", "date-fns@4.4.0", "zod@4.6.7", "@msgpack/msgpack@3.1.3"]
LIBRARIES = {
    "lodash": (
        'import _ from "lodash";',
        '[_.groupBy([1.2, 1.5, 2], Math.floor), _.cloneDeep({ a: new Date(value) }), _.template("<%= a %>")({ a: 1 })]',
    ),
    "dayjs": (
        'import dayjs from "dayjs"; import utc from "dayjs/plugin/utc"; import zones from "dayjs/plugin/timezone";'
        "dayjs.extend(utc); dayjs.extend(zones);",
        '[dayjs(value).add(1, "month").tz("Asia/Tokyo").format(), dayjs.tz("2024-07-01 12:00", "Europe/Paris")]',
    ),
    "date-fns": ('import { addDays, format, parseISO } from "date-fns";', 'format(addDays(parseISO(value), 3), "PPPPp")'),
    "zod": (
        'import { z } from "zod"; const event = z.object({ at: z.iso.datetime(), link: z.url() });',
        '[event.parse({ at: value, link: "https://example.com" }), event.safeParse({ at: 1 }).error.issues]',
    ),
    "msgpack": ('import { decode, encode } from "@msgpack/msgpack";', 'decode(encode([value, "é".repeat(300), 1.5]))'),
}
PLUGIN = """
import { transform as asTransform } from "millstream";
export default asTransform({
  name: "ordinary",
  transform(row, output) {
    const [name, input] = row.json();
    output.emit(null, JSON.stringify([programs[name].handle(input)]));
  },
});
"""
UNDER_NODE = """
const results = Object.entries(programs).map(([name, { inputs, handle }]) =>
  [name, inputs.map((input) => [JSON.stringify([name, input]), JSON.stringify([handle(input)])])]);
require("node:fs").writeFileSync("expected.json", JSON.stringify(Object.fromEntries(results)));
"""
FAILING = """import { readFileSync } from "node:fs";
import net from "net";
import { type Row, transform } from "millstream";
interface Order {
  id: { text: string };
}
const calls: Record<string, (row: Row) => unknown> = {
  file: () => readFileSync("plugin.ts"),
  socket: () => new net.Socket(),
  environment: () => process.env.PATH!.length,
  field: () => ({} as Order).id.text,
  json: (row) => row.json(),
  pattern() {
    const order = JSON.parse("{}");
    const { text } = order.id;
  },
};
export default transform({ name: "failing", transform: (row) => void calls[row.text()](row) });
"""
REASONS = {
    "file": "fs.readFileSync is not available in a plugin\n    at file (plugin.ts:8)",
    "socket": "net.Socket is not available in a plugin\n    at socket (plugin.ts:9)",
    "environment": "of undefined\n    at environment (plugin.ts:10)",
    "field": "TypeError: cannot read property 'text' of undefined\n    at field (plugin.ts:11)",
    "json": "at json (plugin.ts:12)",
    "pattern": "at pattern (plugin.ts:15)",
}
ASYNC_HELPERS = """import { transform } from "millstream"; import "core-js/stable/promise/index.js";
const helpers = {
  async waits(output) { output.emit(null, await "late"); },
  async loops(output) { for await (const text of ["late"]) output.emit(null, text); },
  async throws() { throw new Error("too small"); },
  parameter: async ({ missing: { field } }) => field,
  async finishes(output) { output.emit(null, "in time"); },
};
export default transform({ name: "helpers", transform: (row, output) => void helpers[row.text()](output).catch(console.log) });
"""
ASYNC_REASONS = {
    "waits": "would never run\n    at transform (plugin.js:9)",
    "loops": "would never run\n    at plugin.js:4",
    "throws": "too small\n    at plugin.js:5",
    "parameter": "plugin.js:6",
}
LATE_RATE = """import { transform } from "millstream";
let rate = 1;
(async () => { for (let turn = 0; turn < 5000; turn++) await turn; rate = 2; })();
export default transform({ name: "rate", transform: (row, output) => output.emit(null, String(rate)) });
"""
WAITING_TOP_LEVEL = """import { transform } from "millstream";
let rate = 1; await 1;
WORK;
export default transform({ name: "rate", transform: (row, output) => output.emit(null, String(rate)) });
"""
HANDLED_WORK = 'const late = (async () => JSON.parse("{bad"))(); await 1; await late.catch(() => { rate = 2; }); new Promise(() => {})'
LOST_WORK = {
    "an exception": ('(async () => { rate = JSON.parse("{bad"); })()', "SyntaxError"),
    "an exception after await": ('(async () => { await 1; throw new Error("too small"); })()', "too small"),
    "a returned rejection": ('(async () => Promise.reject(new Error("too small")))()', "too small"),
    "an exception in then": ('Promise.resolve().then(() => { throw new Error("too small"); })', "too small"),
    "a callback that never runs": ("new Promise(() => {}).then(() => { rate = 2; })", "would never run"),
    "an endless wait": ("await new Promise(() => {})", "would never run"),
}
LACKING = """import { readFileSync } from "node:fs";
import net from "net";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { transform } from "millstream";
export default transform({
  name: "lacking",
  start: () => [net.isIP("net.connect"), isDeepStrictEqual(1, 1), new net.Socket()],
  transform: () => [readFileSync("a"), parseArgs()],
});
"""
WARNINGS = [
    "node:fs is not available in a plugin",
    "plugin.js:1:",
    "plugin.js:7: node:net has no Socket in a plugin",
    "plugin.js:8: node:util has no parseArgs in a plugin",
]
TOP_LEVEL = """import { aggregator } from "millstream";
const early = EARLY;
class Count { static one = 1; rows = 0; add() { this.rows += Count.one; return this; } }
export default aggregator({
  name: "top-level",
  read() {},
  begin: () => new Count(),
  fold: (count) => count.add(),
  merge: (left) => left,
  fire: (_, count, output) => count.rows > 1 && output.emit(null, `second row: ${early};`),
});
"""


def build_text(project, text, name="plugin.ts"):
    for old in project.glob("plugin.[jt]s"):
        old.unlink()
    (project / name).write_text(text)
    return build("javascript", project)


def compare_with_node(report, project):
    """One plugin holds all programs, because each build takes seconds."""
    folder = shutil.copytree(PROGRAMS, project / "programs")
    for name, (imports, result) in LIBRARIES.items():
        text = f'{imports} export const inputs = ["2024-01-31T22:30:00Z"]; export const handle = (value) => {result};'
        (folder / f"{name}.js").write_text(text)

    names = sorted(path.name for path in folder.iterdir())
    table = "const programs = {};\n"
    for index, name in enumerate(names):
        table += f'import * as program{index} from "./programs/{name}"; programs["{name}"] = program{index};\n'

    bundler = ["node_modules/.bin/esbuild", "--bundle", "--platform=node"]
    code = subprocess.check_output(bundler, input=(table + UNDER_NODE).encode(), cwd=project)
    subprocess.check_output(["node"], input=code, cwd=project, env={**os.environ, "TZ": "UTC", "LC_ALL": "en_US.UTF-8"})
    expected = json.loads((project / "expected.json").read_text())

    component = build_text(project, table + PLUGIN)
    for name in names:
        steps = [{"send": [{"value": sent}], "expect": [{"value": result}]} for sent, result in expected[name]]
        report.case(name, run(project, component, steps), len(steps))

        if name.endswith(".js") and (PROGRAMS / name).exists():
            script = f'{(PROGRAMS / name).read_text()}\nconst programs = {{ "{name}": {{ handle }} }};{PLUGIN}'
            report.case(f"{name} as a script", run(project, module(project, script), steps), len(steps))


def errors(report, project):
    tests = [[{"send": [{"value": name}], "rejected": [reason]}] for name, reason in REASONS.items()]
    report.case("lines in errors", run(project, build_text(project, FAILING), *tests), len(tests))

    (project / "plugin.ts").unlink()
    for text in ("\nexport default missing();", "\nexport default = 1;", '\nimport { nope } from "millstream"; nope();'):
        (project / "plugin.js").write_text(text)
        ended = wasm("build", project)
        output = ended.stdout + ended.stderr
        report.case(f"refuses {text.strip()}", [] if ended.returncode and "plugin.js:2" in output else [output], 1)


def async_functions(report, project):
    steps = [{"send": [{"value": name}], "rejected": [reason]} for name, reason in ASYNC_REASONS.items()]
    steps.append({"send": [{"value": "finishes"}], "expect": [{"value": "in time"}]})
    report.case("async helpers lose nothing", run(project, build_text(project, ASYNC_HELPERS, "plugin.js"), steps), len(steps))

    steps = [{"send": [{"value": 0}], "expect": [{"value": 2}]}]
    report.case("a top level finishes its work", run(project, build_text(project, LATE_RATE + "await 1;", "plugin.js"), steps), 1)

    handling = build_text(project, WAITING_TOP_LEVEL.replace("WORK", HANDLED_WORK), "plugin.js")
    report.case("a top level handles a rejection", run(project, handling, steps), 1)

    for name, (work, reason) in LOST_WORK.items():
        (project / "plugin.js").write_text(WAITING_TOP_LEVEL.replace("WORK", work))
        ended = wasm("build", project)
        output = ended.stdout + ended.stderr
        is_named = ended.returncode and reason in output and "plugin.js:3" in output
        report.case(f"a top level with await reports {name}", [] if is_named else [output], 1)

    definition = 'import { transform } from "millstream"; export default transform({ name: "a", MEMBER });'
    refused = {
        "an async method": (definition.replace("MEMBER", "async transform(row, output = f()) {}"), "transform cannot be async"),
        "an async arrow": (definition.replace("MEMBER", "transform: async ({ key }) => key"), "transform cannot be async"),
        "a top level that leaves work behind": (LATE_RATE, "would never run\n    at plugin.js:3"),
    }
    for name, (text, reason) in refused.items():
        (project / "plugin.js").write_text(text)
        ended = wasm("build", project)
        output = ended.stdout + ended.stderr
        report.case(f"refuses {name}", [] if ended.returncode and reason in output else [output], 1)


def build_warnings(report, project):
    (project / "plugin.js").write_text(LACKING)
    ended = wasm("build", project)
    output = ended.stdout + ended.stderr

    problems = [f"no {text!r} in {output}" for text in WARNINGS if text not in output]
    if ended.returncode or output.lower().count("warning") != 3:
        problems.append(output)
    report.case("the build warns of what plugins lack", problems, len(WARNINGS))


def top_level(report, project):
    """No result is expected, so the report of the failed test shows it."""
    steps = [{"send": [{"key": "a", "value": 1}]}] * 2
    window = {"type": "tumbling", "size_ms": 10}

    for early, distinct in (("Math.random()", 2), ("+new Date()", 2), ("await 1", 1)):
        component = build_text(project, TOP_LEVEL.replace("EARLY", early), "plugin.js")
        output = "".join(line for _ in range(2) for line in run(project, component, steps, window=window, emit="update"))
        found = set(re.findall(r"second row: (.*?);", output))
        report.case(f"{early} at the top level", [] if len(found) == distinct else [output], 2)


def kinds(report, project):
    for name in ("route-by-text", "sum-field", "json-pairs", "required-fields", "dedicated-keys", "packed-reading"):
        component = build_text(project, (SDK / "examples" / f"{name}.js").read_text())
        problems = type_errors(project) + run_file(project, component, ROOT / "plugins/cases" / f"{name}.yaml")
        report.case(f"{name} as TypeScript", problems, 1)

    (project / "plugin.ts").write_text(FAILING.replace("row.json()", "row.jsno()"))
    found = type_errors(project)
    report.case("tsc knows the SDK's types", [] if len(found) == 1 and "jsno" in found[0] else [str(found)], 1)


def large_integers(report, project):
    text = 'import { transform } from "millstream";\n'
    text += 'export default transform({ name: "copy", transform: (row, output) => output.emit(null, String(row.json())) });'
    manifest = json.loads((project / "package.json").read_text())

    for name, expected in (("a new project", "9007199254740993"), ("a project of release 0.3.0", "9007199254740992")):
        steps = [
            {"send": [{"value": "9007199254740993"}], "expect": [{"value": expected}]},
            {"send": [{"value": "{"}], "rejected": ["the value is not JSON"]},
        ]
        report.case(f"a large integer in {name}", run(project, build_text(project, text), steps), 2)

        manifest.pop("millstream", None)
        (project / "package.json").write_text(json.dumps(manifest))


def type_errors(project):
    ended = subprocess.run(["node_modules/.bin/tsc"], cwd=project, capture_output=True, text=True)
    return (ended.stdout + ended.stderr).splitlines()


def main():
    report = Report()
    with tempfile.TemporaryDirectory(prefix="millstream-ordinary-") as temporary:
        project = pathlib.Path(temporary) / "project"
        os.environ["XDG_CACHE_HOME"] = str(project / "cache")
        succeed("init", project, "--language", "typescript")
        subprocess.run(["npm", "install", "--silent", "--no-audit", *PACKAGES], cwd=project, check=True)

        for check in (compare_with_node, errors, async_functions, build_warnings, top_level, kinds, large_integers):
            check(report, project)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())

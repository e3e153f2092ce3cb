import { readFileSync } from "node:fs";
import { CompletionContext, type CompletionSource } from "@codemirror/autocomplete";
import { insertNewlineAndIndent } from "@codemirror/commands";
import { ensureSyntaxTree } from "@codemirror/language";
import { EditorState } from "@codemirror/state";
import { expect, it } from "vitest";
import { LANGUAGES } from "./languages";
import { DEFINITIONS, EXPORTS } from "./sdkNames";
import { vocabularyFacet } from "./vocabulary";

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

const vocabulary = vocabularyFacet.of({
  schema: JSON.parse(read("openapi/pipelines.schema.json")),
  topics: ["orders"],
  samples: [[{ key: '{"id":1}', value: '{"total":1,"to":{"city":"York"},"tags":[]}' }, { value: "no JSON", headers: [{ name: "tenant" }] }, { value: null }], [{ value: '{"mapped":1}' }]],
});

const SCRIPT = "steps:\n  - script: |\n      ";

/** `‸` is the cursor. */
function stateOf(marked: string): EditorState {
  const selection = { anchor: marked.indexOf("‸") };
  const state = EditorState.create({ doc: marked.replace("‸", ""), selection, extensions: [LANGUAGES.pipeline, vocabulary] });
  ensureSyntaxTree(state, state.doc.length, Infinity);
  return state.update().state;
}

async function suggestions(marked: string, isAsked = true): Promise<string[]> {
  const state = stateOf(marked);
  const context = new CompletionContext(state, state.selection.main.head, isAsked);
  const results = await Promise.all(state.languageDataAt<CompletionSource>("autocomplete", context.pos).map(async (source) => source(context)));
  return results.flatMap((result) => result?.options ?? []).map(({ label }) => label);
}

it.each([
  ["fr‸", "from", "filter"],
  ["from: o‸", "orders", "from"],
  ["from: [logins, o‸]", "orders", "from"],
  ["from:\n  - o‸", "orders", "from"],
  ["time: to‸", "topic", "top"],
  ["steps:\n  - table: { format: ‸ }", "debezium", "value"],
  ["steps:\n  - sort: { g‸ }", "grace", "size"],
  ["steps:\n- fi‸", "filter", "from"],
  ["steps:\n- key: a\nt‸", "to", "filter"],
  ["steps: # all\n  - aggregate:\n\n# note\n      ‸", "window", "filter"],
  ["steps:\n  - aggregate:\n      window: { size: 1m, type: ‸ }", "tumbling", "size"],
  ["steps:\n  - aggregate: { window: { type: global },\n      e‸ }", "emit", "size"],
  ["steps:\n  - route:\n      - when: a\n        to: ‸", "orders", "when"],
  ["steps:\n  - script:\n      code: |\n        a: {\n      st‸", "state", "Math"],
  ['{"steps": [{"key": "a, {"}, {"‸', "filter", "from"],
  ["steps:\n  - filter: value.‸", "total", "mapped"],
  ["steps:\n  - filter: value.?to.c‸", "city", "total"],
  ["steps:\n  - map: a\n  - filter: value.‸", "mapped", "total"],
  ["steps:\n  - map:\n      code: v‸", "value", "Math"],
  ["pipelines:\n  daily:\n    steps:\n      - ta‸", "table", "from"],
  ["steps:\n  - filter: { when: a, tombstones: ‸ }", "drop", "value"],
  ["steps:\n  - filter: { when: value.‸ }", "total", "sum"],
  ["steps:\n  - join: { on: value.‸ }", "total", "mapped"],
  ["steps:\n  - join: { key: value.‸ }", "with", "total"],
  ["steps:\n  - headers:\n      tenant: value.to.‸", "city", "total"],
  ["steps:\n  - key: headers.‸", "tenant", "total"],
  ["steps:\n  - key: key_json.‸", "id", "total"],
  ["steps:\n  - set:\n      to.‸", "city", "total"],
  ["steps:\n  - set: { a: 1, t‸ }", "total", "value"],
  ["steps:\n  - set:\n      a: t‸", "timestamp", "total"],
  ["steps:\n  - remove: [total, to.c‸]", "city", "total"],
  ["steps:\n  - remove:\n      - t‸", "total", "timestamp"],
  ["steps:\n  - aggregate:\n      fields:\n        best: t‸", "top", "total"],
  ["steps:\n  - filter: 1-de‸", "decimal", "top"],
  ["steps:\n  - filter: math.s‸", "math.sqrt", "size"],
  ["steps:\n  - filter: window.‸", "start", "size"],
  ["steps:\n  - filter: value.tags.s‸", "sortBy", "split"],
  ["steps:\n  - filter: value.?to.city.‸", "orValue", "sortBy"],
  ["steps:\n  - filter: value.tags.map(tag, 1).‸", "sum", "value"],
  ["steps:\n  - script: export default () => Ma‸", "Math", "code"],
  [`${SCRIPT}record.value.‸`, "total", "headers"],
  [`${SCRIPT}row.json().to?.‸`, "city", "total"],
  [`${SCRIPT}record.‸\nto: b`, "timestamp_ms", "total"],
  [`${SCRIPT}const amount = 1;\n      am‸`, "amount", "document"],
  [`${SCRIPT}console.‸`, "log", "aggregator"],
  [`${SCRIPT}import { ag‸ } from "millstream";`, "aggregator", "fold"],
  [`${SCRIPT}aggregator({ name: "a", fo‸ })`, "fold", "partition"],
])("%j suggests %s and not %s", async (text, wanted, unwanted) => {
  const labels = await suggestions(text);
  expect(labels).toContain(wanted);
  expect(labels).not.toContain(unwanted);
});

it.each(['key == "pa‸', "value.unknown.s‸", "1.‸", "a + ‸"])("typing %j suggests nothing", async (text) => {
  expect(await suggestions(`steps:\n  - filter: ${text}`, false)).toEqual([]);
});

it.each([
  ["‸from: a", 0],
  ["steps:‸", 2],
  ["steps:\n  - filter: a‸\nto: b", 2],
  ["steps:\n  - aggregate: ‸", 6],
  ["steps:\n  - route:\n      - when: a‸", 8],
  ["steps:\n  - table: {}‸", 2],
  ["from: [a, b]‸", 0],
  ["steps:\n  # note:‸", 2],
  ["steps:\n  - script: |‸", 6],
  [`${SCRIPT}const a = 1;‸\nto: b`, 6],
  [`${SCRIPT}export default () => {‸\nto: b`, 8],
  [`${SCRIPT}export default () => {‸}\nto: b`, 8],
  [`${SCRIPT}f({\n        a: 1,\n‸\n      });`, 8],
  [`${SCRIPT}f({\n        a: 1,‸});`, 6],
])("Enter in %j indents by %i", (text, spaces) => {
  let state = stateOf(text);
  insertNewlineAndIndent({ state, dispatch: (change) => (state = change.state) });

  const { head } = state.selection.main;
  expect(head - state.doc.lineAt(head).from).toBe(spaces);
});

it("the SDK has the suggested exports and members of definitions", () => {
  const exported = read("plugins/sdk/javascript/index.js").match(/(?<=^export \{[^}]*)\w+/gm);
  expect(exported).toEqual(expect.arrayContaining(Object.keys(EXPORTS)));

  const members = read("plugins/sdk/javascript/plugin.js").match(/(?<=@property .*\} \[?)\w+/g);
  expect(members).toEqual(expect.arrayContaining(Object.values(DEFINITIONS).flatMap(Object.keys)));
});

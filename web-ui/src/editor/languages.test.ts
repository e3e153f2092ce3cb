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
  samples: [[{ value: '{"total":1,"to":{"city":"York"}}' }, { value: "no JSON" }, { value: null }], [{ value: '{"mapped":1}' }]],
});

const SCRIPT = "steps:\n  - script: |\n      ";

/** `‸` is the cursor. */
function stateOf(marked: string): EditorState {
  const selection = { anchor: marked.indexOf("‸") };
  const state = EditorState.create({ doc: marked.replace("‸", ""), selection, extensions: [LANGUAGES.pipeline, vocabulary] });
  ensureSyntaxTree(state, state.doc.length, Infinity);
  return state.update().state;
}

async function suggestions(marked: string): Promise<string[]> {
  const state = stateOf(marked);
  const context = new CompletionContext(state, state.selection.main.head, true);
  const results = await Promise.all(state.languageDataAt<CompletionSource>("autocomplete", context.pos).map(async (source) => source(context)));
  return results.flatMap((result) => result?.options ?? []).map(({ label }) => label);
}

it.each([
  ["fr‸", "from", "filter"],
  ["from: o‸", "orders", "from"],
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

it.each([
  ["‸from: a", 0],
  ["steps:‸", 2],
  ["steps:\n  - filter: a‸\nto: b", 2],
  ["steps:\n  - aggregate: ‸", 6],
  ["steps:\n  - route:\n      - when: a‸", 8],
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

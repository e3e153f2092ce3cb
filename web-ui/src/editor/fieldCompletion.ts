// Suggests the fields of the records that reach a step, after `value.`, `key_json.`, `headers.`, `record.value.` and `row.json().`,
// and in the paths of `set` and `remove`.
import { type Completion, type CompletionContext, type CompletionResult, insertCompletionText } from "@codemirror/autocomplete";
import { fieldTypes, isPlainName, variableOf } from "./fields";
import { placeAfter, type YamlPlace } from "./outline";
import { recordsAt, vocabularyFacet } from "./vocabulary";

/** JavaScript writes an optional field as `?.name`, and an expression as `.?name`. */
const ACCESS = /((?<!\brow\.)\bvalue|\bkey_json|(?<!\.)\bheaders|\.json\(\))((?:\??\.\??\w+)*)(\??\.\??)(\w*)$/;
/** A path without quotes, at the start of a key or of a list's item. */
const PATH = /(?<=^ *|[-:,] +|[[{,])((?:\w+\.)*)(\w*)$/;

export function completeField({ state, pos }: CompletionContext): CompletionResult | null {
  const access = ACCESS.exec(state.sliceDoc(state.doc.lineAt(pos).from, pos));
  if (access === null) return null;

  const [, variable = "", parents = "", dot = "", word = ""] = access;
  const place = placeAfter(state.sliceDoc(0, pos));
  if (takesPath(place)) return null;

  const records = variableOf(recordsAt(state.facet(vocabularyFacet), place.path), variable === ".json()" ? "value" : variable);
  const types = fieldTypes(records, parents.match(/\w+/g) ?? []);

  return { from: pos - word.length, options: Array.from(types, ([name, type]) => suggestionOf(name, type, dot)) };
}

export function completePath({ state, pos, explicit }: CompletionContext): CompletionResult | null {
  const [typed, parents = "", word = ""] = PATH.exec(state.sliceDoc(state.doc.lineAt(pos).from, pos)) ?? [];
  if (typed === undefined || (typed === "" && !explicit)) return null;

  const place = placeAfter(state.sliceDoc(0, pos));
  if (!takesPath(place)) return null;

  const types = fieldTypes(recordsAt(state.facet(vocabularyFacet), place.path), parents.match(/\w+/g) ?? []);
  const plain = [...types].filter(([name]) => isPlainName(name));

  return { from: pos - word.length, options: plain.map(([label, detail]) => ({ label, detail })) };
}

function takesPath({ path, value }: YamlPlace): boolean {
  const place = path.join(".");
  return /^steps\.\d+\.remove(\.\d+)?$/.test(place) || (/^steps\.\d+\.set$/.test(place) && value === null);
}

function suggestionOf(label: string, detail: string, dot: string): Completion {
  if (isPlainName(label)) return { label, detail };

  const index = `${dot === "?." ? dot : ""}[${JSON.stringify(label)}]`;
  return { label, detail, apply: (view, _, from, to) => view.dispatch(insertCompletionText(view.state, index, from - dot.length, to)) };
}

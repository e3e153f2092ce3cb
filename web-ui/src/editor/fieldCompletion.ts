// Suggests the fields of the records that reach a step, after `value.`, `record.value.` and `row.json().`.
import { type Completion, type CompletionContext, type CompletionResult, insertCompletionText } from "@codemirror/autocomplete";
import { fieldTypes, isPlainName } from "./fields";
import { placeAfter } from "./outline";
import { vocabularyFacet } from "./vocabulary";

/** JavaScript writes an optional field as `?.name`, and an expression as `.?name`. */
const ACCESS = /(?:(?<!\brow\.)\bvalue|\.json\(\))((?:\??\.\??\w+)*)(\??\.\??)(\w*)$/;

export function completeField({ state, pos }: CompletionContext): CompletionResult | null {
  const access = ACCESS.exec(state.sliceDoc(state.doc.lineAt(pos).from, pos));
  if (access === null) return null;

  const [, parents = "", dot = "", word = ""] = access;
  const { path } = placeAfter(state.sliceDoc(0, pos));
  // These read the other topic of a join, of which there is no sample.
  if (path[2] === "join" && path[3] !== "code") return null;

  const { samples } = state.facet(vocabularyFacet);
  const step = typeof path[1] === "number" ? path[1] : 0;
  const types = fieldTypes(samples[step] ?? samples.at(-1) ?? [], parents.match(/\w+/g) ?? []);

  return { from: pos - word.length, options: Array.from(types, ([name, type]) => suggestionOf(name, type, dot)) };
}

function suggestionOf(label: string, detail: string, dot: string): Completion {
  if (isPlainName(label)) return { label, detail };

  const index = `${dot === "?." ? dot : ""}[${JSON.stringify(label)}]`;
  return { label, detail, apply: (view, _, from, to) => view.dispatch(insertCompletionText(view.state, index, from - dot.length, to)) };
}

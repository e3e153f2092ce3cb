// Indents the lines of a pipeline. Code is indented as JavaScript, and never so little that it leaves its block.
import { javascriptLanguage } from "@codemirror/lang-javascript";
import { ensureSyntaxTree, getIndentation, type IndentContext } from "@codemirror/language";
import { EditorState } from "@codemirror/state";
import { isCode, placeAfter } from "./outline";

const PARSE_MS_MAX = 1000;

/** Null keeps the line's indentation. */
export function pipelineIndentation(context: IndentContext, at: number): number | null {
  const line = context.state.doc.lineAt(at);
  const isNewLine = context.simulatedBreak === at;
  const end = isNewLine ? at : line.from + line.text.search(/\S|$/);
  const before = context.state.sliceDoc(0, end);
  // An empty line goes with the text above it.
  const isEmpty = line.text.trim() === "";
  const { path, value, column } = placeAfter(isEmpty ? before.trimEnd() : before);

  if (isCode(path) && value !== null && /^[|>].*\n/.test(value)) {
    const code = value.slice(value.indexOf("\n") + 1) + (isNewLine || isEmpty ? "\n" : "");
    const margin = /^( *)\S/m.exec(code)?.[1]?.length ?? column + context.unit;
    return Math.max(margin, scriptIndentation(code, context.textAfterPos(end)));
  }

  // In YAML the indentation is the meaning, so only a new line gets one.
  if (!isNewLine) return null;

  const endsWithBracket = /[}\]] *$/.test(before);
  const opensBlock = value !== null && !endsWithBracket && /^([|>][+-]?)? *$/.test(value);
  if (opensBlock) return Math.max(column, context.lineIndent(at, -1)) + context.unit;

  // A step has one key, so the next step follows. A route has a second key.
  return path.at(-1) === "when" ? column : null;
}

/** The code is parsed alone, because YAML ends a block before the empty line that is to be indented. */
function scriptIndentation(before: string, after: string): number {
  const state = EditorState.create({ doc: before + after, extensions: javascriptLanguage });
  ensureSyntaxTree(state, state.doc.length, PARSE_MS_MAX);

  // Only the next state has the finished tree.
  return getIndentation(state.update().state, state.doc.lineAt(before.length).from) ?? 0;
}

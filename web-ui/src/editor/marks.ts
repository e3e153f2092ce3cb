// Converts the lines and columns of the node's errors to ranges of the text.
import type { Diagnostic } from "@codemirror/lint";
import type { Text } from "@codemirror/state";

/** Lines and columns count from 1, and a column counts characters. Without a column, it is the line after its indentation. */
export interface Position {
  line: number;
  column?: number | null;
}

export interface TextMark extends Position {
  message: string;
}

/** In UTF-16 units. A position outside the text becomes the nearest one inside. */
export function offsetOf(doc: Text, { line, column }: Position): number {
  if (line > doc.lines) return doc.length;

  const { from, text } = doc.line(Math.max(1, line));
  if (!column) return from + text.search(/\S|$/);

  return from + Array.from(text).slice(0, column - 1).join("").length;
}

export function diagnosticsOf(doc: Text, errors: TextMark[], warnings: TextMark[]): Diagnostic[] {
  return [...errors.map((mark) => diagnosticOf(doc, mark, "error")), ...warnings.map((mark) => diagnosticOf(doc, mark, "warning"))];
}

function diagnosticOf(doc: Text, mark: TextMark, severity: Diagnostic["severity"]): Diagnostic {
  const from = offsetOf(doc, mark);
  const rest = doc.sliceString(from, doc.lineAt(from).to);
  const word = /^([\p{L}\p{N}_]+|.)/su.exec(rest)?.[0] ?? "";

  return { from, to: from + (mark.column ? word : rest).length, severity, message: mark.message };
}

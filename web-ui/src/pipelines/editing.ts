// Edits of a YAML text: indentation, and the places of errors. Offsets count UTF-16 units, as in a text area.

const INDENT = "  ";

/** Replaces `from` to `to` with `insert`, and then selects `selection`. */
export interface Edit {
  from: number;
  to: number;
  insert: string;
  selection: [start: number, end: number];
}

/** Lines and columns count from 1, and a column counts characters. */
export interface Position {
  line: number;
  column: number;
}

const lineStart = (text: string, at: number) => text.slice(0, at).lastIndexOf("\n") + 1;
const lineEnd = (text: string, at: number) => `${text}\n`.indexOf("\n", at);

function replacing(from: number, to: number, insert: string): Edit {
  return { from, to, insert, selection: [from + insert.length, from + insert.length] };
}

/** Enter keeps the indentation. After a key without a value, it goes one level below that key. */
export function newLine(text: string, start: number, end: number): Edit {
  const [, spaces = "", dashes = "", rest = ""] = /^( *)((?:- +)*)(.*)$/s.exec(text.slice(lineStart(text, start), start)) ?? [];
  const opensBlock = !rest.startsWith("#") && /:( +[|>][+-]?)? *$/.test(rest);
  return replacing(start, end, `\n${spaces}${opensBlock ? " ".repeat(dashes.length) + INDENT : ""}`);
}

/** Tab indents the selected lines, or the line of the cursor. Shift+Tab does the opposite. */
export function shiftLines(text: string, start: number, end: number, direction: "in" | "out"): Edit {
  const from = lineStart(text, start);
  // A selection of whole lines ends at the start of the next one.
  const to = lineEnd(text, end > start && text[end - 1] === "\n" ? end - 1 : end);
  const lines = text.slice(from, to).split("\n");
  const shifted = lines.map((line) => {
    if (direction === "out") return line.replace(/^( {1,2}|\t)/, "");
    return line === "" && lines.length > 1 ? line : INDENT + line;
  });
  const insert = shifted.join("\n");
  const firstChange = (shifted[0]?.length ?? 0) - (lines[0]?.length ?? 0);
  const newStart = start === from && end > start ? from : Math.max(from, start + firstChange);
  return { from, to, insert, selection: [newStart, Math.max(newStart, end + insert.length - (to - from))] };
}

/** The offset of a `Position`. A place outside the text becomes the nearest one inside. */
export function offsetOf(text: string, line: number, column: number): number {
  const lines = text.split("\n");
  if (line > lines.length) return text.length;
  const index = Math.max(0, line - 1);
  const before = lines.slice(0, index).reduce((sum, { length }) => sum + length + 1, 0);
  return before + Array.from(lines[index] ?? "").slice(0, Math.max(0, column - 1)).join("").length;
}

export function replaceLine(text: string, line: number, corrected: string): Edit {
  const at = offsetOf(text, line, 1);
  return replacing(lineStart(text, at), lineEnd(text, at), corrected);
}

export interface Piece {
  text: string;
  isMarked: boolean;
}

/** The pieces of each line. An error marks the word or the character at its place, or a space after the end of the line. */
export function markedLines(text: string, errors: Position[]): Piece[][] {
  const offsets = errors.map(({ line, column }) => offsetOf(text, line, column)).sort((a, b) => a - b);
  let start = 0;
  return text.split("\n").map((line) => {
    const pieces: Piece[] = [];
    let done = 0;
    for (const offset of offsets) {
      const at = offset - start;
      if (at < done || at > line.length) continue;
      const word = /^([\p{L}\p{N}_]+|.)/su.exec(line.slice(at))?.[0] ?? " ";
      pieces.push({ text: line.slice(done, at), isMarked: false }, { text: word, isMarked: true });
      done = at + word.length;
    }
    start += line.length + 1;
    pieces.push({ text: line.slice(done), isMarked: false });
    return pieces;
  });
}

import { expect, it } from "vitest";
import { type Edit, markedLines, newLine, replaceLine, shiftLines } from "./editing";

/** `‹` and `›` enclose the selection, before and after the edit. */
function edited(marked: string, edit: (text: string, start: number, end: number) => Edit): string {
  const text = marked.replace(/[‹›]/g, "");
  const { from, to, insert, selection } = edit(text, marked.indexOf("‹"), marked.indexOf("›") - 1);
  const result = text.slice(0, from) + insert + text.slice(to);
  return `${result.slice(0, selection[0])}‹${result.slice(...selection)}›${result.slice(selection[1])}`;
}

it.each([
  ["‹›from: a", "\n‹›from: a"],
  ["steps:‹›", "steps:\n  ‹›"],
  ["  - filter: a‹›\nto: b", "  - filter: a\n  ‹›\nto: b"],
  ["  - aggregate:‹›", "  - aggregate:\n      ‹›"],
  ["  - filter: >-‹›", "  - filter: >-\n      ‹›"],
  ["  # note:‹›", "  # note:\n  ‹›"],
  ["  a: 1‹ and more›", "  a: 1\n  ‹›"],
])("Enter indents after %j", (before, after) => {
  expect(edited(before, newLine)).toBe(after);
});

it.each([
  ["in", "‹›\na", "  ‹›\na"],
  ["in", "a\nb‹›c", "a\n  b‹›c"],
  ["in", "‹a\n\nb\n›c", "‹  a\n\n  b\n›c"],
  ["out", "  a‹a\n b\n\tc›c", "a‹a\nb\nc›c"],
  ["out", "a\n ‹›   b", "a\n‹›  b"],
  ["out", "a‹›", "a‹›"],
] as const)("lines shift %s from %j", (direction, before, after) => {
  expect(edited(before, (text, start, end) => shiftLines(text, start, end, direction))).toBe(after);
});

it("a correction replaces only its line", () => {
  expect(edited("‹›a\n  - filtr: x\nb", (text) => replaceLine(text, 2, "  - filter: x"))).toBe("a\n  - filter: x‹›\nb");
});

function marks(text: string, ...places: [line: number, column: number][]): string {
  const lines = markedLines(text, places.map(([line, column]) => ({ line, column })));
  return lines.map((pieces) => pieces.map((piece) => (piece.isMarked ? `[${piece.text}]` : piece.text)).join("")).join("\n");
}

it("an error marks the word at its column, which counts characters", () => {
  expect(marks("a\n'😀' + größe ! b", [2, 13], [2, 7], [2, 8])).toBe("a\n'😀' + [größe] [!] b");
});

it("an error beyond a line or the text is marked at the end", () => {
  expect(marks("ab\ncd", [1, 9], [7, 1], [7, 1])).toBe("ab[ ]\ncd[ ]");
});

import { expect, test } from "vitest";
import { diffLines, folded, type Line } from "./diff";

const SIGNS = { same: " ", removed: "-", added: "+" };
const text = (letters: string) => letters.split("").join("\n");
const signed = (lines: Line[]) => lines.map((line) => SIGNS[line.kind] + line.text).join("");
const without = (lines: Line[], kind: Line["kind"]) => lines.flatMap((line) => (line.kind === kind ? [] : line.text)).join("\n");

test("only changed lines are marked", () => {
  expect(signed(diffLines(text("abc"), text("abc")))).toBe(" a b c");
  expect(signed(diffLines(text("abcde"), text("axcdef")))).toBe(" a-b+x c d e+f");
  expect(signed(diffLines(text("aa"), text("aaa")))).toBe(" a a+a");
});

test("a diff holds both texts", () => {
  const texts = Array.from({ length: 81 }, (_, number) => text(number.toString(3)));
  for (const before of texts) {
    for (const after of texts) {
      const lines = diffLines(before, after);
      expect([without(lines, "added"), without(lines, "removed")]).toEqual([before, after]);
    }
  }
});

test("large texts are compared without a table", () => {
  const [before, after] = [text("ab".repeat(30_000)), text("ba".repeat(30_000))];
  const lines = diffLines(before, after);
  expect([without(lines, "added"), without(lines, "removed")]).toEqual([before, after]);
});

test("lines far from a change are folded", () => {
  const shown = folded(diffLines(text("abcdefg"), text("abcxefg")), 1);
  expect(shown.map((line) => (line.kind === "gap" ? line.count : line.text))).toEqual([2, "c", "d", "x", "e", 2]);
});

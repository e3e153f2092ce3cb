import { expect, test } from "vitest";
import { splitAtInvisible } from "./invisible";

const marked = (text: string, isBlock: boolean) =>
  splitAtInvisible(text, isBlock)
    .map((piece, index) => (index % 2 === 0 ? piece : `[${piece}]`))
    .join("");

test.each([
  ["a b", "a b", "a b"],
  [" a  b ", "[ ]a[  ]b[ ]", "[ ]a  b[ ]"],
  ["a\r\n\tb\n", "a[\\r\\n\\t]b[\\n]", "a[\\r]\n\tb[\\n]"],
  ["a\u00a0\u202eb", "a[\\u{a0}\\u{202e}]b", "a[\\u{a0}\\u{202e}]b"],
  ["👩\u200d🔬", "👩\u200d🔬", "👩\u200d🔬"],
])("%j is %j in a line and %j in a block", (text, line, block) => {
  expect(marked(text, false)).toBe(line);
  expect(marked(text, true)).toBe(block);
});

test("a text with too many marks is still whole", () => {
  const text = "a  ".repeat(10_000);
  const pieces = splitAtInvisible(text, false);

  expect(pieces.length).toBeLessThan(10_000);
  expect(pieces.join("")).toBe(text);
});

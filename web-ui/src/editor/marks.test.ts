import { Text } from "@codemirror/state";
import { expect, it } from "vitest";
import { diagnosticsOf } from "./marks";

it.each([
  ["'😀' + größe ! b", 1, 7, "'😀' + [größe] ! b"],
  ["'😀' + größe ! b", 1, 13, "'😀' + größe [!] b"],
  ["a\n  b c\nd", 2, null, "a\n  [b c]\nd"],
  ["ab\ncd", 1, 9, "ab[]\ncd"],
  ["ab\ncd", 7, 1, "ab\ncd[]"],
])("an error in %j at %i:%s marks %j", (text, line, column, marked) => {
  const diagnostics = diagnosticsOf(Text.of(text.split("\n")), [{ line, column, message: "" }], []);
  expect(diagnostics.map(({ from, to }) => `${text.slice(0, from)}[${text.slice(from, to)}]${text.slice(to)}`)).toEqual([marked]);
});

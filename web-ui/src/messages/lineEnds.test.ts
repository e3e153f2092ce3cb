import { expect, test } from "vitest";
import { editedText, withLineFeeds } from "./lineEnds";

test.each([
  ["a\r\nb\rc\nd", "a\nbX|\nc\nd", "a\r\nbX\rc\nd"],
  ["a\r\nb\r\n", "a\nb\n|\n", "a\r\nb\n\r\n"],
  ["a\r\n\nb", "a|\nb", "a\nb"],
  ["a\r\n\nb", "a\n|b", "a\r\nb"],
  ["a\rb\r\nc\rd", "a\n|c\nd", "a\rc\rd"],
  ["a\rb\r\nc", "X\nb\nY|", "X\rb\r\nY"],
  ["a\rb", "a\n\n|b", "a\r\rb"],
  ["a\r\n", "|", ""],
  ["", "a\nb|", "a\nb"],
])("%j typed as %j becomes %j", (stored, withCaret, expected) => {
  const typed = withCaret.replace("|", "");
  const edited = editedText(stored, typed, withCaret.indexOf("|"));

  expect(edited).toBe(expected);
  expect(withLineFeeds(edited)).toBe(typed);
});

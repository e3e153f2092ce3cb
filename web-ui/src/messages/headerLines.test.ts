import { expect, test } from "vitest";
import { headerLine, readHeaderLine } from "./headerLines";

const TEXTS = ["", "a", " a ", "a:b", '"a"', "a\r\nb", "↵", "(null)", "x (base64)", '"x" (escaped)', "\0\0*", "a\\n", "a\u2028b", "\uFEFFa"];

test("a line gives back the header that it was written from", () => {
  for (const name of TEXTS) {
    const headers = [...TEXTS, null].map((value) => ({ name, value, isBase64: false }));

    for (const header of [...headers, { name, value: "/w==", isBase64: true }]) {
      expect(headerLine(header)).not.toMatch(/[\r\n]/);
      expect(readHeaderLine(headerLine(header))).toEqual(header);
    }
  }
});

test.each(["no colon", ": value", "a: 1 (escaped)", 'a: "open (escaped)'])("%j is refused", (line) => {
  expect(() => readHeaderLine(line)).toThrow("invalid header");
});

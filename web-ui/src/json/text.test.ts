import { describe, expect, it } from "vitest";
import { elements, integerOf, members, pretty, spans, stringOf, jsonError, wrappingParts } from "./text";

const EXACT = [
  "9223372036854775807",
  "-18446744073709551616",
  "1e400",
  "0.10",
  "1E+2",
  '"\\u00e4 \\" \\\\ {[,:]} 1.0"',
  "true",
  "null",
];

describe("members and elements", () => {
  it("return the exact text of each value", () => {
    const text = `{ ${EXACT.map((value, index) => `"m${index}" :\n${value}`).join(" , ")} }`;
    expect([...members(text).values()]).toEqual(EXACT);
    expect(elements(` [${EXACT.join(" ,\t")}]`)).toEqual(EXACT);
  });

  it("keep nested values intact", () => {
    const found = members('{"a":{"b":[1,{"c":"}"}]},"d":[[]],"e":{}}');
    expect([...found]).toEqual([
      ["a", '{"b":[1,{"c":"}"}]}'],
      ["d", "[[]]"],
      ["e", "{}"],
    ]);
  });

  it("read names as JSON strings, and keep the last of two", () => {
    expect([...members('{"\\u0061":1,"a":2}')]).toEqual([["a", "2"]]);
    expect(members("{}").size).toBe(0);
    expect(elements("[ ]")).toEqual([]);
  });

  it("reject invalid JSON", () => {
    for (const text of ["", "1", "{", '{"a"}', '{"a":}', '{"a":1 "b":2}', '{"a":"x', "{a:1}"]) {
      expect(() => members(text), text).toThrow(SyntaxError);
    }
    for (const text of ["[1 2]", "[,]", "[1,"]) expect(() => elements(text), text).toThrow(SyntaxError);
  });
});

describe("pretty", () => {
  it("keeps every token", () => {
    const text = `{"a" : [ ${EXACT.join(",")} ],"b":{ },"c":[]}`;
    const expected = `{\n  "a": [\n    ${EXACT.join(",\n    ")}\n  ],\n  "b": {},\n  "c": []\n}`;
    expect(pretty(text)).toBe(expected);
  });

  it("leaves a single value alone", () => {
    for (const text of EXACT) {
      expect(pretty(text)).toBe(text);
    }
  });
});

describe("single values", () => {
  it("are integers only within the safe range", () => {
    expect(integerOf("9007199254740991", "offset")).toBe(Number.MAX_SAFE_INTEGER);
    for (const text of ["9007199254740993", "1.5", "1e3", '"1"', "", undefined]) {
      expect(() => integerOf(text, "offset"), text).toThrow(RangeError);
    }
  });

  it("are strings only when quoted", () => {
    expect(stringOf('"a\\n"')).toBe("a\n");
    expect(stringOf("1")).toBeNull();
    expect(stringOf(undefined)).toBeNull();
  });

  it("that are not JSON give the parser's error", () => {
    expect(jsonError("{")).toMatch(/JSON/);
    expect(jsonError("9223372036854775807")).toBeNull();
  });
});

it("spans cover a text that is cut off anywhere", () => {
  const text = pretty(String.raw`{"a\"":["b:\\",-1.0e+3]}`);
  for (let length = 0; length <= text.length; length += 1) {
    expect(spans(text.slice(0, length)).map((span) => span.text).join("")).toBe(text.slice(0, length));
  }
  expect(spans(text).map(({ kind }) => kind).filter((kind) => kind !== "punctuation")).toEqual(["name", "string", "literal"]);
});

it("a line breaks only outside numbers and strings, and no text is lost", () => {
  const unbroken = wrappingParts('{"a":-1.50,"b, c":"x\\", y", "d":[1,2]}').filter((_, index) => index % 2 === 1);
  expect(unbroken).toEqual(['{"a":-1.50,', '"b, c":"x\\", y",', '"d":[1,', "2]}"]);
  for (const text of ['{"cut":"of', " plain,, text\n", "1,".repeat(5000)]) expect(wrappingParts(text).join("")).toBe(text);
});

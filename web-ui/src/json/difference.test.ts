import { expect, it } from "vitest";
import { firstDifference } from "./difference";

it.each([
  ['{"a": 1.50, "b": ["\\u00e9", 100, 0.0, 0.01]}', '{"b":["é",1e+2,0,1E-2],"a":1.5}', null],
  ['{"a":1,"b":null}', '{"a":1}', "value.b is lost"],
  ['{"a":[1]}', '{"a":[1,2]}', "value.a[1] is added"],
  ["9007199254740993", "9007199254740992", "value changes from 9007199254740993 to 9007199254740992"],
  ["[10]", "[1]", "value[0] changes from 10 to 1"],
  ["1", '"1"', 'value changes from 1 to "1"'],
  ["{}", "[]", "value changes from {} to []"],
])("%s against %s", (before, after, expected) => {
  expect(firstDifference(before, after, "value")).toBe(expected);
});

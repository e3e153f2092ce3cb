import { expect, it } from "vitest";
import { rejectionMarks } from "./rejections";

it.each([
  ["no such key: total", 3],
  ["Error: no\n    at check (script:9)\n    at read (script:12)", 9],
  ["line 7: Error: no\n    at script:7", 7],
  ["Error: no\n    at read (script:12:5)", 3],
])("the reason %j marks line %i once", (reason, line) => {
  expect(rejectionMarks({ line: 3, rejected: [{ reason }, { reason }] })).toEqual([{ line, message: reason }]);
});

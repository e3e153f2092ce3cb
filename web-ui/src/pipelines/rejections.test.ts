import { expect, it } from "vitest";
import { countRejected, rejectionMarks } from "./rejections";

it.each([
  ["no such key: total", 3],
  ["Error: no\n    at check (script:9)\n    at read (script:12)", 9],
  ["line 7: Error: no\n    at script:7", 7],
  ["Error: no\n    at read (script:12:5)", 3],
])("the reason %j marks line %i once", (reason, line) => {
  expect(rejectionMarks({ line: 3, rejected: [{ reason }, { reason }] })).toEqual([{ line, message: reason }]);
});

it("counts rejected windows apart from records", () => {
  const row = { record: { window: null } };
  const result = { record: { window: { start_ms: 0, end_ms: 1 } } };

  expect(countRejected([result])).toBe("1 window");
  expect(countRejected([row, result, row])).toBe("2 records and 1 window");
});

import { expect, test } from "vitest";
import { contentsOf, topicNameOf } from "./guesses";

test.each([
  ["a table", "key,value\n", "values"],
  ["objects with other fields", '{"key":"a","value":1,"unit":"m"}\n', "values,messages"],
  ["readings", '{"timestamp":1,"value":1}\n', "values,messages"],
  ["written messages", '\uFEFF\n{"key":"a","value":1}\r\n{}', "messages,values"],
  ["a download with a long line", `{"partition":0,"offset":0,"timestamp":1,"key":"${"a".repeat(100_000)}"}`, "messages,values"],
])("the content of %s is recognised", async (_, text, expected) => {
  expect((await contentsOf(new Blob([text]))).join()).toBe(expected);
});

test("a file gives its topic a valid name", () => {
  expect(["Umsätze 2024 (1).csv.gz", "__a_b.json", "売上.csv"].map(topicNameOf)).toEqual(["Umsatze-2024-1", "a_b", "imported"]);
});

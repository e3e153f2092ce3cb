import { expect, test } from "vitest";
import { parseReferences, referencesText } from "./references";

test("references survive as text", () => {
  const references = [{ name: "https://example.com/a.json", subject: ":.shop:address", version: 12 }];
  expect(parseReferences(referencesText(references))).toEqual(references);
  expect(parseReferences("\n a=b:latest \n")).toEqual([{ name: "a", subject: "b", version: -1 }]);
});

test("a line without a version is invalid", () => {
  expect(parseReferences("a = b")).toBeNull();
});

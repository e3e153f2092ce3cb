import { expect, test } from "vitest";
import { emptyObject, jsonOfTyped, reasonAt, type SchemaField, typedOfJson, withMember } from "./schemaForm";

const BIG = "9223372036854775807";

function field(kind: string, more: Partial<SchemaField> = {}): SchemaField {
  return { name: "a", kind, type_name: kind, required: true, nullable: false, symbols: [], fields: [], ...more };
}

test("numbers keep their digits", () => {
  expect(jsonOfTyped(field("integer"), BIG)).toBe(BIG);
  expect(withMember(`{"a": ${BIG}, "b": 0.10, "c": 1}`, "c", undefined)).toBe(`{"a":${BIG},"b":0.10}`);
});

test("typed text comes back unchanged and is always valid JSON", () => {
  for (const kind of ["string", "integer", "number"]) {
    for (const typed of ["-", "1.", "007", "1e5", "null", '1,"b":2', " "]) {
      const json = jsonOfTyped(field(kind), typed);
      expect(Object.keys(JSON.parse(withMember("{}", "a", json)))).toEqual(["a"]);
      expect(typedOfJson(json)).toBe(typed);
    }
  }
});

test("an empty field is left out unless it is required", () => {
  expect(jsonOfTyped(field("string", { required: false }), "")).toBeUndefined();
  expect(jsonOfTyped(field("string"), "")).toBe('""');
  expect(jsonOfTyped(field("integer", { nullable: true }), "")).toBe("null");
  const fields = [field("object"), field("string", { name: "b", nullable: true }), field("object", { name: "c", required: false })];
  expect(emptyObject(field("object", { fields }))).toBe('{"a":{},"b":null}');
});

test("an error inside a list belongs to the list's field", () => {
  const misfit = { path: "legs[0].km", reason: "missing" };
  expect(["legs[0].km", "legs", "leg"].map((path) => reasonAt(misfit, path))).toEqual(["missing", "legs[0].km: missing", undefined]);
});

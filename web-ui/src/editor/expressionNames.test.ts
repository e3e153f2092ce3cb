import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { AGGREGATES, FUNCTIONS, METHODS, VARIABLES } from "./expressionNames";

/** These exist for compatibility with CEL, and a pipeline has no need for them. */
const NOT_SUGGESTED = ["dyn", "value", "optional.none"];

/** The first text of each entry of a constant list in the server's source. */
function serverNames(file: string, constant: string): string[] {
  const source = readFileSync(new URL(`../../../server/expression/src/${file}`, import.meta.url), "utf8");
  const list = new RegExp(`(?:const|static) ${constant}: [^=]*=(.*?)\\];\\n`, "s").exec(source)?.[1] ?? "";

  const hasPlainEntries = !list.includes("(");
  return list.match(hasPlainEntries ? /(?<=")[\w.]+(?=")/g : /(?<=^ {4}\w*\(\s*")[\w.]+/gm) ?? [];
}

it("the variables are those of the server", () => {
  expect(new Set(Object.keys(VARIABLES))).toEqual(new Set(serverNames("record.rs", "VARIABLES")));
});

it("the aggregate functions are those of the server", () => {
  expect(new Set(Object.keys(AGGREGATES))).toEqual(new Set(serverNames("aggregation.rs", "AGGREGATE_FUNCTIONS")));
});

it("the other functions are those of the server", () => {
  const suggested = [FUNCTIONS, ...Object.values(METHODS)].flatMap(Object.keys);
  const known = [
    ...serverNames("functions.rs", "FUNCTIONS"),
    ...serverNames("compile/calls.rs", "MACROS"),
    ...serverNames("compile/binding.rs", "BINDING_MACROS"),
  ];

  expect(new Set([...suggested, ...NOT_SUGGESTED])).toEqual(new Set(known));
});

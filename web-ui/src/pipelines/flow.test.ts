import { expect, it } from "vitest";
import { inletsOf, outputShape } from "./flow";

/** Steps are `KIND PROCESSOR`, without the pipeline's name. */
function inlets(steps: string[], stages: string[]) {
  const parsed = steps.map((step) => step.split(" ")).map(([kind = "", stage]) => ({ kind, processor: `p.${stage}` }));
  const all = inletsOf("p", parsed, stages.map((stage) => ({ name: `p.${stage}`, input: "topic" })));
  return all.map(({ readers, right, rejecters }) => ({ readers: readers.map(({ name }) => name), right: right?.name, rejecters }));
}

it("a processor reads in front of its first step only", () => {
  const found = inlets(["filter source", "key source", "aggregate sum", "map sum"], ["source", "sum"]);
  expect(found.map(({ readers }) => readers)).toEqual([["p.source"], [], ["p.sum"], [], []]);
  expect(found.map(({ rejecters }) => rejecters)).toEqual([["p.source"], ["p.source"], ["p.source", "p.sum"], ["p.sum"], []]);
});

it("processors without a step of their own are not left out", () => {
  expect(inlets(["join paid"], ["source", "paid.right", "paid"])[0]).toEqual({
    readers: ["p.source", "p.paid"],
    right: "p.paid.right",
    rejecters: ["p.source", "p.paid.right", "p.paid"],
  });
  expect(inlets([], ["source"]).map(({ readers }) => readers)).toEqual([["p.source"]]);
});

it("a result replaces another only while its key and window identify it", () => {
  const shape = (...kinds: string[]) => outputShape(kinds.map((kind) => ({ kind })), "windows");
  expect(shape("explode", "key", "aggregate", "lookup", "map")).toBe("windows");
  expect(shape("aggregate", "key", "aggregate")).toBe("windows");
  for (const kind of ["key", "explode", "script", "wasm"]) expect(shape("aggregate", kind, "map")).toBe("records");
});

import { expect, it } from "vitest";
import type { Module, Processor } from "./queries";
import { type Draft, draftOf, newDraft, specOf } from "./spec";

const module = { sha256: "abc", parameters: [{ name: "aggregate", required: true }] } as Module;
const draft: Draft = { ...newDraft(module), name: "p", input: "in", output: "out", size: "1h 30m", config: { aggregate: "sum" } };

it.each<[Partial<Draft>, string]>([
  [{ size: "60" }, "window.size_ms"],
  [{ size: "0" }, "window.size_ms"],
  [{ windowType: "hopping" }, "window.advance_ms"],
  [{ windowType: "hopping", advance: "2h" }, "window.advance_ms"],
  [{ grace: "-1s" }, "window.grace_ms"],
  [{ maxFuture: "soon" }, "max_future_ms"],
  [{ emit: "interval" }, "emit_interval_ms"],
  [{ emit: "interval", emitInterval: "0" }, "emit_interval_ms"],
  [{ config: { aggregate: "" } }, "config.aggregate"],
])("%j is an error at %s", (part, field) => {
  expect([...specOf({ ...draft, ...part }).errors.keys()]).toEqual([field]);
});

it.each([null, 0, 61_001])("saving an unchanged form with the future limit %s changes nothing", (limit) => {
  const window = { type: "hopping", size_ms: 5_400_000, advance_ms: 1001, grace_ms: 86_400_000 };
  const emit = { emit: "interval", emit_interval_ms: 1500 };
  const spec = { ...specOf(draft).spec, from: "time:1700000000123", window, max_future_ms: limit, ...emit };
  expect(specOf(draftOf(module, { ...spec, name: "p" } as Processor))).toEqual({ spec, errors: new Map() });
});

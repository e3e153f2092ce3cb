import { expect, it } from "vitest";
import { changed, type Draft, draftOf, newDraft } from "./draft";
import type { Module, Processor, Spec } from "./queries";
import { isSet, specOf } from "./spec";

const module = { sha256: "abc", world: "window-aggregator", parameters: [{ name: "aggregate", required: true }] } as Module;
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
  [{ windowType: "session" }, "window.gap_ms"],
  [{ windowType: "calendar", timeZone: "" }, "window.time_zone"],
  [{ kind: "transform", module: undefined }, "module"],
  [{ kind: "join" }, "join.with"],
  [{ kind: "join", joinWith: "right", grace: "1" }, "join.grace_ms"],
  [{ kind: "table", history: "1" }, "table.history_ms"],
  [{ time: "field" }, "time"],
  [{ idleAfter: "0" }, "idle_after_ms"],
  [{ callTime: "0" }, "call_time_ms"],
  [{ memory: "256" }, "memory_bytes"],
])("%j is an error at %s", (part, field) => {
  expect([...specOf({ ...draft, ...part }).errors.keys()]).toEqual([field]);
});

it.each([null, 0, 61_001])("saving an unchanged form with the future limit %s changes nothing", (limit) => {
  const window = { type: "hopping", size_ms: 5_400_000, advance_ms: 1001, grace_ms: 86_400_000 };
  const emit = { emit: "interval", emit_interval_ms: 1500 };
  const spec = { ...specOf(draft).spec, from: "time:1700000000123", window, max_future_ms: limit, ...emit };
  expect(specOf(draftOf(module, { ...spec, name: "p", kind: "aggregate" } as Processor))).toEqual({ spec, errors: new Map() });
});

const aggregate = { module: "abc", emit: "update", config: { aggregate: "sum" } } as const;

it.each<[Processor["kind"], Partial<Spec>]>([
  ["transform", { module: "abc", config: { aggregate: "sum" }, extra_outputs: ["a", "b"], time: "field:at:utc" }],
  ["aggregate", { ...aggregate, window: { type: "sliding", size_ms: 5, grace_ms: 0 }, late_topic: "late", idle_after_ms: 7 }],
  ["aggregate", { ...aggregate, window: { type: "session", size_ms: 0, gap_ms: 0, grace_ms: 9 }, time: "processing" }],
  ["aggregate", { ...aggregate, window: { type: "calendar", size_ms: 0, unit: "month", time_zone: "Asia/Tokyo", grace_ms: 1 } }],
  ["aggregate", { ...aggregate, window: { type: "global", size_ms: 0, grace_ms: 0 } }],
  ["transform", { module: "abc", config: { aggregate: "sum" }, call_time_ms: 1500, memory_bytes: 100_000_001, topic_plugins: true }],
  ["table", { table: {}, topic_plugins: false }],
  ["join", { join: { type: "stream-table", with: "r", kind: "left", history_ms: 9, grace_ms: 5 } }],
  ["join", { join: { type: "stream-stream", with: "r", kind: "outer", before_ms: 0, after_ms: 2, grace_ms: 3 } }],
  ["join", { join: { type: "table-table", with: "r", kind: "outer" } }],
  ["table", { table: { history_ms: 0, count_by: "city" }, time: "append" }],
  ["rekey", { rekey: { field: " id" } }],
  ["rekey", { rekey: { field: "" } }],
])("saving an unchanged %s changes nothing: %j", (kind, part) => {
  const spec = { input: "in", output: "out", from: "offset:5", time: "record", max_future_ms: 5, allow: ["late", "loop"], guarantee: "at_least_once", input_format: "schema", config: {}, ...part };
  const filled = draftOf(spec.module ? module : undefined, { ...spec, name: "p", kind } as Processor);
  expect(specOf(filled)).toEqual({ spec: { ...spec, output_subject: null }, errors: new Map() });
});

it.each<[Partial<Draft>, Spec["output_subject"]]>([
  [{}, undefined],
  [{ outputSchema: "latest" }, "out-value"],
  [{ outputSubject: "other" }, "other"],
  [{ outputSubject: "" }, null],
])("editing a processor with an output subject by %j sends the subject %s", (part, sent) => {
  const deployed = { ...specOf(draft).spec, name: "p", kind: "aggregate", output_subject: "out-value", output_schema_id: 7 } as Processor;
  expect(specOf({ ...draftOf(module, deployed), ...part }).spec.output_subject).toBe(sent);
});

it("a cleared limit returns to the default", () => {
  const deployed = { ...specOf(draft).spec, name: "p", kind: "aggregate", call_time_ms: 2000, memory_bytes: 1 << 30 } as Processor;
  const { spec } = specOf({ ...draftOf(module, deployed), callTime: "", memory: "" });

  expect(spec).toMatchObject({ call_time_ms: 100, memory_bytes: 64 << 20 });
});

it("the future limit counts as set only if it is not the default", () => {
  const limits = ["", "70 s", "1 min", "none"];

  expect(limits.map((maxFuture) => isSet({ ...draft, grace: "10s", maxFuture }, "maxFuture"))).toEqual([false, false, true, true]);
});

it("fields of another kind are not sent", () => {
  const filled = { ...draft, extraOutputs: "a", lateTopic: "late", grace: "nonsense", rekeyField: "id" };
  const { spec, errors } = specOf(changed(filled, { kind: "rekey" }, [module]));
  const common = { input: "in", output: "out", from: "earliest", time: "record", max_future_ms: 60_000, allow: [], config: {}, input_format: "bytes", output_subject: null };
  expect([spec, errors.size]).toEqual([{ ...common, guarantee: "exactly_once", rekey: { field: "id" } }, 0]);
});

it("a rekey needs a field, unless it is told to keep each key", () => {
  const rekey = changed(draft, { kind: "rekey" }, [module]);
  expect([...specOf(rekey).errors.keys()]).toEqual(["rekey.field"]);
  expect(specOf({ ...rekey, newKey: "own", rekeyField: "id" }).spec.rekey).toEqual({ field: "" });
});

it("a choice that another one rules out is replaced", () => {
  expect(changed({ ...draft, emit: "final" }, { windowType: "global" }, []).emit).toBe("update");
  expect(changed({ ...draft, joinType: "table-table", joinKind: "outer" }, { joinType: "stream-table" }, []).joinKind).toBe("inner");
});

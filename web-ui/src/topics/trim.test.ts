import { expect, it } from "vitest";
import { planTrim } from "./trim";

const PARTITIONS = [
  { partition: 0, start: 2, end: 10, last_stable_offset: 10 },
  { partition: 1, start: 6, end: 6, last_stable_offset: 6 },
];

it("names the offset of every partition that loses messages", () => {
  expect(planTrim(PARTITIONS, "")).toEqual({ partitions: [{ partition: 0, before: 10 }], messages: 8 });
  expect(planTrim(PARTITIONS, "5")).toEqual({ partitions: [{ partition: 0, before: 5 }], messages: 3 });
});

it.each(["7", "-1", "1e1", " "])("deletes nothing before the invalid offset %j", (offset) => {
  expect(planTrim(PARTITIONS, offset)).toEqual({ partitions: [], messages: 0, error: expect.any(String) });
});

it("keeps the messages of an open transaction", () => {
  const held = [{ partition: 0, start: 2, end: 10, last_stable_offset: 7 }];
  expect(planTrim(held, "")).toEqual({ partitions: [{ partition: 0, before: 7 }], messages: 5 });
  expect(planTrim(held, "8")).toEqual({ partitions: [], messages: 0, error: "Partition 0 has an open transaction from offset 7." });
});

it("deletes nothing while a partition is unavailable", () => {
  expect(planTrim([...PARTITIONS, { partition: 2, start: null, end: null, last_stable_offset: null }], "").partitions).toEqual([]);
});

import { expect, it } from "vitest";
import type { Reset } from "./queries";
import { effectOf, requestOf } from "./reset";

it.each(["", " ", "1e3", "0x10", "1.5", "1,5", "-1", "9007199254740993"])("%j is not taken for an offset", (value) => {
  expect(requestOf({ to: "offset", value })).toBeNull();
});

it("a request carries only the value of its target", () => {
  expect(requestOf({ value: "7" })).toEqual({ to: "earliest" });
  expect(requestOf({ to: "offset", value: " 30,858,234" })).toEqual({ to: "offset", offset: 30_858_234 });
  expect(requestOf({ to: "shift", value: "-5", topic: "t", partition: 0 })).toEqual({
    to: "shift",
    shift: -5,
    topic: "t",
    partitions: [0],
  });
});

it("the effect names both directions, and a first commit", () => {
  const from = (old: number | null) => [{ old, new: 3 }] as Reset["partitions"];
  expect(effectOf({ skipped: 1, repeated: 2000, partitions: from(2) })).toBe("skip 1 message and read 2,000 messages again");
  expect(effectOf({ skipped: 0, repeated: 0, partitions: from(null) })).toBe("get 1 new offset");
  expect(effectOf({ skipped: 0, repeated: 0, partitions: from(3) })).toBeNull();
});

import { expect, it } from "vitest";
import { paths, timeTicks, valueTicks } from "./geometry";

it("draws a gap, not zero, where nothing was measured", () => {
  expect(paths([1, 0.5, null, null, 1], (value) => 1 - value)).toEqual({
    line: "M0 0h0L0.25 0.5M1 0h0",
    area: "M0 1L0 0L0.25 0.5V1zM1 1L1 0V1z",
  });
});

it("puts ticks on round values", () => {
  expect(valueTicks(-24_000, 12_400, false)).toEqual([-20_000, -10_000, 0, 10_000]);
  expect(valueTicks(0, 3000, true)).toEqual([0, 1024, 2048]);
  expect(valueTicks(0, 1, false)).toEqual([0, 1]);
});

it("puts ticks on round times", () => {
  const now = Date.UTC(2001, 0, 14, 14, 32);
  expect(timeTicks(now - 86_400_000, now, "utc").map(({ label }) => label)).toEqual(["18:00", "2001-01-14", "06:00", "12:00"]);
  expect(timeTicks(0, 2 ** 62, "utc")).toEqual([]);
});

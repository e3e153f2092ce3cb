import { expect, it } from "vitest";
import { formatAgo, formatDuration, formatExactBytes, formatRate } from "./format";
import { parseDuration, parseSize } from "./units";

it("parses durations and sizes", () => {
  expect(["0", "1h30m", " 1.1 S ", "2 weeks", "1 min 5 ms"].map(parseDuration)).toEqual([0, 5_400_000, 1100, 1_209_600_000, 60_005]);
  expect(["1 kB", "1k", "1.5 MiB", "3 bytes"].map(parseSize)).toEqual([1000, 1024, 1_572_864, 3]);
});

it.each(["", "7", "-1h", "1h30", "1,5h", "1 month", "h", "0.5ms", "1e3s", "99999999999999 d"])("rejects the duration %j", (text) => {
  expect(parseDuration(text)).toBeNull();
});

it.each([0, 1, 1024, 90_000, 1_048_588, 604_800_000, 2 ** 50, Number.MAX_SAFE_INTEGER])("reads %d back exactly", (value) => {
  expect(parseDuration(formatDuration(value))).toBe(value);
  expect(parseSize(formatExactBytes(value))).toBe(value);
});

it("tells unknown, zero and small values apart", () => {
  expect([null, 0, 0.01, 1.25, 6940.4].map(formatRate)).toEqual(["–", "0", "< 0.1", "1.3", "6,940"]);
  expect([null, 0, 599_000, 690_000].map((time) => formatAgo(time, 600_000))).toEqual(["–", "10 min ago", "now", "in 90 s"]);
});

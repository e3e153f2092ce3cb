import { describe, expect, it } from "vitest";
import { axisRange, largestKeys, legendValue, lonePoints, seriesOf, topSeriesOf } from "./series";

const NANOS = 1_700_000_000_123_456_789n;
const windowAt = (start: number | bigint, n: string) => ({ start, value: `{"n":${n}}` });

it("a date axis omits windows that are not dates, and values that are not finite", () => {
  const series = seriesOf([windowAt(1000, "1"), windowAt(2000, "1e400"), windowAt(NANOS, "3")], "n");
  expect(series).toEqual({
    points: [
      [1, 2],
      [1, null],
    ],
    origin: null,
    omitted: 1,
  });
});

it("without any date, the axis counts from the first window", () => {
  const series = seriesOf([windowAt(NANOS, "1"), windowAt(NANOS + 10n, "2")], "n");
  expect(series).toEqual({
    points: [
      [0, 10],
      [1, 2],
    ],
    origin: NANOS,
    omitted: 0,
  });
});

const keyed = (key: string, start: number, n: string, arrival = 1) => ({ key, arrival, ...windowAt(start, n) });

it("keys share one axis, with a gap where a key has no window", () => {
  const { keys, points } = topSeriesOf([keyed("b", 1000, "1"), keyed("a", 2000, "0"), keyed("b", 3000, "3")], "n");
  expect(keys).toEqual(["a", "b"]);
  expect(points).toEqual([
    [1, 2, 3],
    [null, 0, null],
    [1, null, 3],
  ]);
});

it("the keys with the largest totals get a line, whatever their sign", () => {
  const values = { a: "1", b: "-90", c: "20", d: "30", e: "2", f: "40", g: '"text"' };
  const results = Object.entries(values).map(([key, n]) => keyed(key, 1000, n));
  expect(topSeriesOf([...results, keyed("a", 2000, "5")], "n")).toMatchObject({ keys: ["a", "b", "c", "d", "f"], keyCount: 6 });
});

it("of two windows with one start, the later result is plotted", () => {
  const results = [keyed("a", 1000, "7", 2), keyed("a", 1000, "5", 1)];
  for (const order of [results, results.toReversed()]) expect(topSeriesOf(order, "n").points).toEqual([[1], [7]]);
});

it("a single window is centered on a short axis", () => {
  expect(axisRange([1000], 1000, 86_401_000)).toEqual([700, 1300]);
  expect(axisRange([1000, 9000], 2000, 3000)).toEqual([2000, 3000]);
});

describe("a line", () => {
  it("has its latest value in the legend until a point is chosen", () => {
    const line = [0.00012, 2 ** 60, 1234.1, null];
    const texts = [null, 0, 1, 3].map((index) => legendValue(line, index));

    expect(texts).toEqual(["1,234.1", "0.00012", expect.stringMatching(/^about 1,152,/), "no result"]);
  });

  it("keeps the points between its gaps", () => {
    expect(lonePoints([0, null, 1, 2, null, 3])).toEqual([0, 5]);
  });
});

it("the bars of a table are its largest values, with their digits", () => {
  const values = { a: '{"n":-3}', b: '{"n":1.0}', c: '{"n":4.00}', d: '{"other":9}' };
  const { largest, keyCount } = largestKeys(Object.entries(values).map(([key, value]) => ({ id: key, key, value })), "n");

  expect(largest.map(({ key, text, share }) => [key, text, share])).toEqual([["c", "4.00", 1], ["b", "1.0", 0.25], ["a", "-3", 0]]);
  expect(keyCount).toBe(3);
});

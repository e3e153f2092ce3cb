import { expect, it } from "vitest";
import { axisRange, seriesOf } from "./series";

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

it("a single window is centered on a short axis", () => {
  expect(axisRange([1000], 1000, 86_401_000)).toEqual([700, 1300]);
  expect(axisRange([1000, 9000], 2000, 3000)).toEqual([2000, 3000]);
});

import { expect, it } from "vitest";
import { NO_HISTORY, rateOf, withReading } from "./rates";

/** The rate after each reading of one counter. */
function rates(...readings: [seconds: number, count: number, version?: number][]): (number | null)[] {
  let history = NO_HISTORY;
  return readings.map(([seconds, count, version = 1]) => {
    history = withReading(history, { at: seconds * 1000, version, counts: [count] });
    return rateOf(history, 0);
  });
}

it("a rate is unknown until two readings are far enough apart", () => {
  expect(rates([0, 500], [0.1, 600], [2, 700])).toEqual([null, null, 100]);
});

it("a rate covers the last ten seconds", () => {
  expect(rates([0, 0], [5, 50], [10, 50], [15, 50], [60, 900])).toEqual([null, 10, 5, 0, null]);
});

it("a counter that starts again gives no negative rate", () => {
  expect(rates([0, 1000], [1, 1010], [2, 3], [3, 23])).toEqual([null, 10, null, 20]);
});

it("a task that reports again gives no spike", () => {
  expect(rates([0, 1000], [1, 500], [2, 505], [3, 1030], [4, 1040])).toEqual([null, null, 5, null, 10]);
});

it("counters of two versions are not compared", () => {
  expect(rates([0, 10], [1, 5000, 2], [2, 5010, 2])).toEqual([null, null, 10]);
});

it("a clock that is set back starts a new measurement", () => {
  expect(rates([100, 0], [101, 10], [50, 20], [51, 30])).toEqual([null, 10, null, 10]);
});

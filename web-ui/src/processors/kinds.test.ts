import { expect, it } from "vitest";
import { fitsWindow } from "./kinds";
import type { Window } from "./queries";

const HOUR_MS = 3_600_000;

/** The lengths that fit, in hours. */
function fitting(window: Partial<Window>, hours: number[]): number[] {
  const processor = { window: { type: "tumbling", size_ms: 0, grace_ms: 0, ...window } } as const;
  return hours.filter((length) => fitsWindow(processor, { start: HOUR_MS, end: (1 + length) * HOUR_MS }));
}

it("a window with a size has one length", () => {
  expect(fitting({ size_ms: HOUR_MS }, [0.25, 1, 2])).toEqual([1]);
});

it("calendar windows vary with months and clock changes", () => {
  expect(fitting({ type: "calendar", unit: "day" }, [12, 23, 24, 25, 168])).toEqual([23, 24, 25]);
  expect(fitting({ type: "calendar", unit: "month" }, [168, 28 * 24 - 1, 31 * 24 + 1])).toEqual([671, 745]);
});

it("a session has any length", () => {
  expect(fitting({ type: "session" }, [0, 1, 100])).toEqual([0, 1, 100]);
});

import { afterEach, describe, expect, it } from "vitest";
import { formatBytes, formatDuration } from "./format";
import { fieldOfTime, formatTime, timeOfField } from "./time";

const before = process.env.TZ;
afterEach(() => {
  process.env.TZ = before;
});

describe("times", () => {
  it("have milliseconds, and midnight is hour 00", () => {
    expect(formatTime(Date.UTC(2001, 0, 14, 0, 15, 0, 7), "utc")).toBe("2001-01-14 00:15:00.007Z");
    expect(formatTime(0, "utc")).toBe("1970-01-01 00:00:00.000Z");
  });

  it("use the zone offset in effect on that day", () => {
    process.env.TZ = "Europe/Berlin";
    expect(formatTime(Date.UTC(2001, 0, 14, 23, 15), "local")).toBe("2001-01-15 00:15:00.000+01:00");
    expect(formatTime(Date.UTC(2001, 6, 14, 23, 15), "local")).toBe("2001-07-15 01:15:00.000+02:00");
    process.env.TZ = "America/St_Johns";
    expect(formatTime(0, "local")).toBe("1969-12-31 20:30:00.000-03:30");
  });

  it("round-trip through an input in both zones", () => {
    process.env.TZ = "Asia/Kathmandu";
    for (const zone of ["utc", "local"] as const) {
      const millis = Date.UTC(2026, 10, 29, 21, 17, 3, 42);
      expect(timeOfField(fieldOfTime(millis, zone), zone)).toBe(millis);
    }
    expect(timeOfField("2026-11-29T21:17", "utc")).toBe(Date.UTC(2026, 10, 29, 21, 17));
    for (const text of ["", "soon", "2026-13-01T00:00", "5.5"]) expect(timeOfField(text, "utc"), text).toBeNull();
  });

  it("that are not dates keep every digit", () => {
    for (const millis of [-1, 1_700_000_000_123_456, 1_700_000_000_123_456_789n, 2n ** 63n - 1n, -(2n ** 63n)]) {
      expect(formatTime(millis, "local")).toBe(`${millis} ms`);
      expect(timeOfField(fieldOfTime(millis, "utc"), "utc")).toBe(millis);
    }
    expect(formatTime(9_007_199_254_740_991, "utc")).toBe("9007199254740991 ms");
  });
});

it("durations use the largest unit that divides them", () => {
  expect([3_600_000, 900_000, 7_776_000_000, 1500, 5_400_000, 0].map(formatDuration)).toEqual([
    "1 h",
    "15 min",
    "90 d",
    "1500 ms",
    "90 min",
    "0 ms",
  ]);
});

it("formats sizes in the largest unit that fits", () => {
  const sizes = [1023, 1024, 2 ** 20, 1.5 * 2 ** 30, 2 ** 40, 2 ** 60];
  expect(sizes.map(formatBytes)).toEqual(["1023 B", "1.0 KiB", "1.0 MiB", "1.5 GiB", "1.0 TiB", "1024.0 PiB"]);
});

it.each([
  ["2001-01-14", Date.UTC(2001, 0, 14)],
  [" 2001-01-14 21:55 ", Date.UTC(2001, 0, 14, 21, 55)],
  ["2001-01-14T22:55:00.250999+01:00", Date.UTC(2001, 0, 14, 21, 55, 0, 250)],
  ["2001-02-30 10:00", null],
  ["2001-13-01", null],
  ["21:55", null],
])("the pasted time %j is %s", (text, millis) => {
  expect(timeOfField(text, "utc")).toBe(millis);
});

// Paths and axis ticks for charts. Coordinates run from 0 to 1.
import { fieldOfTime, isDate, type Zone } from "../time";

/** Evenly spaced values, the oldest first. Null means not measured, and is drawn as a gap. */
export type Samples = readonly (number | null)[];

export function largest(values: Samples): number {
  return values.reduce<number>((max, value) => Math.max(max, value ?? 0), 0);
}

export function percent(share: number): string {
  return `${(Math.min(1, Math.max(0, share || 0)) * 100).toFixed(2)}%`;
}

/** The SVG paths of a series and of the area between it and zero. */
export function paths(values: Samples, yOf: (value: number) => number): { line: string; area: string } {
  const round = (number: number) => Number(number.toFixed(4));
  const zero = round(yOf(0));
  let line = "";
  let area = "";
  for (const [index, value] of values.entries()) {
    if (value === null) continue;
    const x = values.length === 1 ? 1 : round(index / (values.length - 1));
    const point = `${x} ${round(yOf(value))}`;
    const isFirst = (values[index - 1] ?? null) === null;
    // The segment of length zero makes a lone value visible as a dot.
    line += isFirst ? `M${point}h0` : `L${point}`;
    area += isFirst ? `M${x} ${zero}L${point}` : `L${point}`;
    if ((values[index + 1] ?? null) === null) area += `V${zero}z`;
  }
  return { line, area };
}

const TICKS_MAX = 5;

/** Round values between `min` (at most 0) and `max`. With `isBytes` they are round in binary units. */
export function valueTicks(min: number, max: number, isBytes: boolean): number[] {
  const least = Math.max(1, (max - min) / (TICKS_MAX - 1));
  const decade = 10 ** Math.floor(Math.log10(least));
  const step = isBytes ? 2 ** Math.ceil(Math.log2(least)) : decade * ([1, 2, 5].find((factor) => factor * decade >= least) ?? 10);
  const first = Math.ceil(min / step);
  return Array.from({ length: Math.floor(max / step) - first + 1 }, (_, index) => (first + index) * step);
}

const MINUTE_MS = 60_000;
const DAY_MS = 1440 * MINUTE_MS;
const STEPS_MS = [0.25, 1, 2, 5, 15, 30, 60, 180, 360, 720].map((minutes) => minutes * MINUTE_MS);

/** Round times of the zone between `from` and `to`. Midnight is labeled with its date. */
export function timeTicks(from: number, to: number, zone: Zone): { time: number; label: string }[] {
  if (!isDate(from) || !isDate(to) || from >= to) return [];
  const least = (to - from) / TICKS_MAX;
  const step = STEPS_MS.find((candidate) => candidate >= least) ?? Math.ceil(least / DAY_MS) * DAY_MS;
  const offset = zone === "utc" ? 0 : -new Date(to).getTimezoneOffset() * MINUTE_MS;
  const ticks = [];
  for (let time = Math.ceil((from + offset) / step) * step - offset; time <= to; time += step) {
    const [date = "", clock = ""] = fieldOfTime(time, zone).split("T");
    const isDay = step >= DAY_MS || clock === "00:00:00.000";
    ticks.push({ time, label: isDay ? date : clock.slice(0, step < MINUTE_MS ? 8 : 5) });
  }
  return ticks;
}

/** `14:21`, preceded by the date if that differs from the date of `now`. */
export function formatClock(millis: number, zone: Zone, now: number): string {
  const [date = "", clock = ""] = fieldOfTime(millis, zone).split("T");
  return fieldOfTime(now, zone).startsWith(date) ? clock.slice(0, 5) : `${date} ${clock.slice(0, 5)}`;
}

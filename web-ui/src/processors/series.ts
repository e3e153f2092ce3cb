// Turns the windows of one key, or of the largest keys, into the points of a chart.
import { compareMillis, isDate, type Millis } from "../time";
import { numericFields, plottedValue } from "./fields";
import type { WindowResult } from "./results";

/** The space on each side of a single point: five minutes on a date axis. */
const SINGLE_POINT_MARGIN = 300;
/** One for each `--series` color in tokens.css. */
const LINES_MAX = 5;
const BARS_MAX = 10;

export interface Series {
  points: [x: number[], ...lines: (number | null)[][]];
  /** Null if x is seconds since 1970. If no window start is a date, x is milliseconds after this timestamp. */
  origin: Millis | null;
  /** The number of windows that do not fit on a date axis. */
  omitted: number;
}

/** `windows` must be sorted by start. */
export function seriesOf(windows: Pick<WindowResult, "start" | "value">[], field: string | undefined): Series {
  const { plotted, x, origin } = axisOf(windows);
  return { points: [x, plotted.map((result) => plottedValue(result, field))], origin, omitted: windows.length - plotted.length };
}

type KeyedWindow = Pick<WindowResult, "key" | "start" | "value" | "arrival">;

export interface KeyedSeries extends Series {
  /** The key of each line. */
  keys: string[];
  /** The number of keys that have the field. */
  keyCount: number;
}

/** A line for each of the keys with the largest totals of the field. A window without a result is a gap. */
export function topSeriesOf(results: KeyedWindow[], field: string | undefined): KeyedSeries {
  const lines = new Map<string, Map<Millis, KeyedWindow>>();
  for (const result of results) {
    const line = lines.get(result.key) ?? new Map<Millis, KeyedWindow>();
    lines.set(result.key, line);
    // After a change of the gap, a key can have two sessions with one start.
    if (result.arrival >= (line.get(result.start)?.arrival ?? 0)) line.set(result.start, result);
  }
  const ranked = [...lines].flatMap(([key, line]) => {
    const values = [...line.values()].flatMap((result) => plottedValue(result, field) ?? []);
    return values.length === 0 ? [] : { key, line, total: values.reduce((sum, value) => sum + Math.abs(value), 0) };
  });
  const byKey = (a: { key: string }, b: { key: string }) => (a.key < b.key ? -1 : 1);
  // In the order of their names, lines keep their colors when one overtakes another.
  const top = ranked.sort((a, b) => b.total - a.total || byKey(a, b)).slice(0, LINES_MAX).sort(byKey);
  const starts = [...new Set(top.flatMap(({ line }) => Array.from(line.keys())))].sort(compareMillis);
  const { plotted, x, origin } = axisOf(starts.map((start) => ({ start })));
  const valueOf = (result: KeyedWindow | undefined) => (result === undefined ? null : plottedValue(result, field));
  return {
    points: [x, ...top.map(({ line }) => plotted.map(({ start }) => valueOf(line.get(start))))],
    origin,
    omitted: starts.length - plotted.length,
    keys: top.map(({ key }) => key),
    keyCount: ranked.length,
  };
}

export interface KeyValue {
  id: string;
  key: string;
  /** The number as it is stored. */
  text: string;
  /** The length of its bar, from 0 to 1. A negative value has none. */
  share: number;
}

/** The results with the largest values of the field, largest first. `keyCount` is the number of those that have the field. */
export function largestKeys(results: Pick<WindowResult, "id" | "key" | "value">[], field: string): { largest: KeyValue[]; keyCount: number } {
  const valued = results.flatMap((result) => {
    const number = plottedValue(result, field);
    return number === null ? [] : { result, number };
  });
  const top = valued.toSorted((a, b) => b.number - a.number || (a.result.key < b.result.key ? -1 : 1)).slice(0, BARS_MAX);

  const max = top[0]?.number ?? 0;
  const largest = top.map(({ result, number }) => ({
    id: result.id,
    key: result.key,
    text: numericFields(result).get(field) ?? "",
    share: number > 0 ? number / max : 0,
  }));
  return { largest, keyCount: valued.length };
}

function axisOf<Item extends { start: Millis }>(windows: Item[]): { plotted: Item[]; x: number[]; origin: Millis | null } {
  const dated = windows.filter(({ start }) => isDate(start));
  const origin = dated.length > 0 ? null : (windows[0]?.start ?? null);
  const plotted = origin === null ? dated : windows;
  const x = plotted.map(({ start }) => (origin === null ? Number(start) / 1000 : Number(BigInt(start) - BigInt(origin))));
  return { plotted, x, origin };
}

/** The range of the x axis, given the one that uPlot proposes. For a single point, that proposal spans years. */
export function axisRange(x: ArrayLike<number>, min: number, max: number): [min: number, max: number] {
  const first = x[0];
  if (first === undefined || first !== x[x.length - 1]) return [min, max];
  return [first - SINGLE_POINT_MARGIN, first + SINGLE_POINT_MARGIN];
}

const LEGEND_NUMBER = new Intl.NumberFormat("en", { maximumSignificantDigits: 21 });

/** What the legend says of a line: its value at the point under the pointer, or else its latest value. */
export function legendValue(line: ArrayLike<number | null | undefined>, index: number | null): string {
  const value = index === null ? Array.from(line).findLast((point) => typeof point === "number") : line[index];
  if (typeof value !== "number") return "no result";

  return `${Math.abs(value) > Number.MAX_SAFE_INTEGER ? "about " : ""}${LEGEND_NUMBER.format(value)}`;
}

/** The indexes of the points that have a gap on both sides, so that no line shows them. */
export function lonePoints(line: ArrayLike<number | null | undefined>): number[] {
  const has = (index: number) => typeof line[index] === "number";
  return Array.from(line, (_, index) => index).filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

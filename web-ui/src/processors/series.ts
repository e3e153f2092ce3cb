// Turns the windows of one key into the points of a chart.
import { isDate, type Millis } from "../time";
import { plottedValue } from "./fields";
import type { WindowResult } from "./results";

/** The space on each side of a single point: five minutes on a date axis. */
const SINGLE_POINT_MARGIN = 300;

export interface Series {
  points: [x: number[], y: (number | null)[]];
  /** Null if x is seconds since 1970. If no window start is a date, x is milliseconds after this timestamp. */
  origin: Millis | null;
  /** The number of windows that do not fit on a date axis. */
  omitted: number;
}

/** `windows` must be sorted by start. */
export function seriesOf(windows: Pick<WindowResult, "start" | "value">[], field: string | undefined): Series {
  const dated = windows.filter(({ start }) => isDate(start));
  const origin = dated.length > 0 ? null : (windows[0]?.start ?? null);
  const plotted = origin === null ? dated : windows;
  const x = plotted.map(({ start }) => (origin === null ? Number(start) / 1000 : Number(BigInt(start) - BigInt(origin))));
  const y = plotted.map((result) => plottedValue(result, field));
  return { points: [x, y], origin, omitted: windows.length - plotted.length };
}

/** The range of the x axis, given the one that uPlot proposes. For a single point, that proposal spans years. */
export function axisRange(x: ArrayLike<number>, min: number, max: number): [min: number, max: number] {
  const first = x[0];
  if (first === undefined || first !== x[x.length - 1]) return [min, max];
  return [first - SINGLE_POINT_MARGIN, first + SINGLE_POINT_MARGIN];
}

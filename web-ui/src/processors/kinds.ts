// The kinds of processors: which modules they run, and what their results look like.
import type { Schemas } from "../api/client";
import type { Millis } from "../time";
import type { Module, Processor } from "./queries";

export type Kind = Schemas["ProcessorKind"];

/** The kind of processor that runs the module, or undefined for a topic's plugin. */
export function kindOf({ world }: Module): Kind | undefined {
  if (world.endsWith("aggregator")) return "aggregate";
  if (world.endsWith("joiner")) return "join";
  return world === "transform" || world === "processor" ? "transform" : undefined;
}

export function isDeployable(module: Module): boolean {
  return kindOf(module) !== undefined;
}

/**
 * What a result replaces. `windows`: the last one of its key and window. `sessions`: the same, and a null update removes
 * the session. `window-rows`: the same, and any null removes the window. `keys`: the last one of its key, and null removes
 * the key. `records`: nothing.
 */
export type Shape = "windows" | "sessions" | "window-rows" | "keys" | "records";

export function shapeOf({ window, join, table }: Processor): Shape {
  if (window?.type === "session") return "sessions";
  if (window !== undefined) return window.type === "global" ? "keys" : "windows";
  const isTable = table === undefined ? join?.type === "table-table" : table.count_by === undefined;
  return isTable ? "keys" : "records";
}

export function hasWindows(shape: Shape): boolean {
  return shape === "windows" || shape === "sessions" || shape === "window-rows";
}

/** What a row of the results is called. */
export const ROW_NOUNS: Record<Shape, string> = { windows: "window", sessions: "session", "window-rows": "window", keys: "key", records: "result" };

const DAY_MS = 86_400_000;
const CALENDAR_MS = { day: DAY_MS, week: 7 * DAY_MS, month: (365.25 / 12) * DAY_MS };

/** The mean interval between window starts, or undefined if the windows are not the same for all keys. */
export function stepOf({ window }: Processor): number | undefined {
  if (window?.unit !== undefined) return CALENDAR_MS[window.unit];
  return window?.type === "sliding" ? undefined : (window?.advance_ms ?? window?.size_ms);
}

/** February, and a day on which the clocks change, differ from the mean by less than this share. */
const CALENDAR_TOLERANCE = 0.1;

/** Whether a result has the length of the processor's windows. Its output can have others from before a change. */
export function fitsWindow({ window }: Pick<Processor, "window">, { start, end }: { start: Millis; end: Millis }): boolean {
  if (window === undefined || window.type === "session") return true;
  const length = Number(BigInt(end) - BigInt(start));
  return window.unit === undefined ? length === window.size_ms : Math.abs(length / CALENDAR_MS[window.unit] - 1) < CALENDAR_TOLERANCE;
}

/** Whether the end of a window is its last millisecond. Otherwise it is the first one after the window. */
export function hasInclusiveEnds({ window }: { window?: { type: string } }): boolean {
  return window?.type === "sliding" || window?.type === "session";
}

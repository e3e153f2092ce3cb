// Lays out the latest windows as bars: one row per key, all on one time axis.
import { compareMillis, type Millis } from "../time";
import type { WindowResult } from "./results";

/** The axis has one slot per window start. */
const SLOTS_MIN = 12;
const SLOTS_MAX = 36;
const KEYS_MAX = 8;

export interface Bar {
  result: WindowResult;
  /** The number of slots before the newest window. */
  age: number;
}

export interface KeyBars {
  key: string;
  latest: WindowResult;
  bars: Bar[];
}

/** `results` must be sorted by window. `stepMs` is the mean interval between window starts. */
export function layOut(results: WindowResult[], stepMs: number): { rows: KeyBars[]; slots: number } {
  const newest = BigInt(results.at(-1)?.start ?? 0);
  const rows = new Map<string, KeyBars>();
  let slots = SLOTS_MIN;
  for (const result of results.toReversed()) {
    const age = Math.round(Number(newest - BigInt(result.start)) / stepMs);
    if (age >= SLOTS_MAX) break;
    slots = Math.max(slots, age + 1);
    const row = rows.get(result.key);
    if (row === undefined) rows.set(result.key, { key: result.key, latest: result, bars: [{ result, age }] });
    else row.bars.push({ result, age });
  }
  return { rows: [...rows.values()], slots };
}

/** The selected key, those that are shown already, and those with the most windows. Rows stay in place as results arrive. */
export function mostActive(rows: KeyBars[], selected: string | undefined, shown: string[]): KeyBars[] {
  const byKey = (a: KeyBars, b: KeyBars) => (a.key < b.key ? -1 : 1);
  const rank = ({ key }: KeyBars) => (key === selected ? 2 : Number(shown.includes(key)));
  const ranked = rows.toSorted((a, b) => rank(b) - rank(a) || b.bars.length - a.bars.length || byKey(a, b));
  return ranked.slice(0, KEYS_MAX).sort(byKey);
}

/** Tells whether a result may still change, given the latest result of its key. */
export type OpenTest = (result: WindowResult, latest: WindowResult) => boolean;

/**
 * A result does not name its task, so the slowest task that has reached the key's latest window decides.
 *
 * Stream times are polled, while results arrive at once. If `liveStart`, the start of the newest window that has arrived live,
 * is ahead of all tasks, they count as having advanced by that much since the poll.
 */
export function openTest(streamTimes: (Millis | null)[], graceMs: number, liveStart?: Millis): OpenTest {
  const polled = streamTimes.filter((time) => time !== null).sort(compareMillis);
  const ahead = BigInt(liveStart ?? 0) - BigInt(polled.at(-1) ?? 0);
  const times = polled.map((time) => BigInt(time) + (liveStart !== undefined && ahead > 0n ? ahead : 0n));
  return ({ kind, end }, latest) => {
    const time = times.find((candidate) => candidate >= latest.start) ?? times[0];
    return kind !== "final" && (time === undefined || BigInt(end) + BigInt(graceMs) > time);
  };
}

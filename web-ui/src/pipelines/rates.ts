// Derives rates from the counters in successive status answers.
//
// A counter is a sum over tasks. It starts again after an edit or a replay, and it dips while a task does not report. Neither
// the fall nor the jump back is a rate, so both start a new measurement.

/** Rates are means over at most this time. */
const SPAN_MS_MAX = 10_000;
/** Counters grow in commits, so a shorter time says little. */
const SPAN_MS_MIN = 900;

export interface Reading {
  at: number;
  version: number;
  counts: number[];
}

export interface History {
  /** The oldest first. No counter falls between them. */
  readings: Reading[];
  /** The highest sum of the counters in this version. */
  peak: number;
}

export const NO_HISTORY: History = { readings: [], peak: 0 };

const totalOf = ({ counts }: Reading) => counts.reduce((sum, count) => sum + count, 0);

export function withReading({ readings, peak }: History, next: Reading): History {
  const last = readings.at(-1);
  const total = totalOf(next);
  if (last === undefined || last.version !== next.version || last.counts.length !== next.counts.length) {
    return { readings: [next], peak: total };
  }
  const hasFallen = next.at < last.at || next.counts.some((count, index) => count < (last.counts[index] ?? 0));
  const hasJumpedBack = totalOf(last) < peak && total >= peak;
  const kept = hasFallen || hasJumpedBack ? [] : readings.filter(({ at }) => next.at - at <= SPAN_MS_MAX);
  return { readings: [...kept, next], peak: Math.max(peak, total) };
}

/** The growth of one counter per second, or null while it is unknown. */
export function rateOf({ readings }: History, counter: number): number | null {
  const [first, last] = [readings[0], readings.at(-1)];
  if (first === undefined || last === undefined || last.at - first.at < SPAN_MS_MIN) return null;
  const [from, to] = [first.counts[counter], last.counts[counter]];
  return from === undefined || to === undefined ? null : (1000 * (to - from)) / (last.at - first.at);
}

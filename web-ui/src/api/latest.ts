// Finds the latest records of a topic that has more partitions than the search route accepts.
//
// The records route reads forward only. This first reads a few records from the end of every partition. It then reads further
// back only in partitions that can hold more of the latest records. The result is exact if timestamps ascend within each
// partition.
import { compareMillis } from "../time";
import { cursorAt, type OffsetRange, trimRanges, unreadRanges } from "./cursor";
import { correctedCursor } from "./problem";
import type { RecordRow, RecordsPage } from "./records";

/** Keeps the URL below the 8 KiB that proxies commonly accept. */
const PARTITIONS_PER_REQUEST_MAX = 250;
/** The largest `limit` that the API accepts. */
const RECORDS_PER_REQUEST_MAX = 10_000;
/** Each round reads this many times further back, up to `count` offsets and then beyond. */
const DEPTH_FACTOR = 4;

export type ReadPage = (cursor: string, limit: number) => Promise<RecordsPage>;

/** The latest `count` records within `logs`, oldest first. */
export async function fetchLatest(read: ReadPage, logs: OffsetRange[], count: number): Promise<RecordRow[]> {
  let candidates = logs.filter(({ start, end }) => start < end);
  let depth = Math.min(count, Math.ceil((DEPTH_FACTOR * count) / candidates.length));
  let latest: RecordRow[] = [];
  // Beyond `count` offsets, a round leaves out this many that earlier rounds have read.
  let covered = 0;
  while (candidates.length > 0) {
    const firstIds = new Map<number, string>();
    const unread = candidates.map(({ partition, start, end }) => ({ partition, start, end: end - covered }));
    for await (const rows of readTails(read, unread, depth - covered)) {
      for (const { partition, id } of rows) if (!firstIds.has(partition)) firstIds.set(partition, id);
      const unique = new Map(latest.concat(rows).map((row) => [row.id, row]));
      latest = [...unique.values()].sort(byTime).slice(-count);
    }
    const kept = new Set(latest.map(({ id }) => id));
    candidates = candidates.filter(({ partition, start, end }) => {
      const first = firstIds.get(partition);
      // Records before the oldest one of a full result cannot be among the latest.
      const isOldest = latest.length === count && latest[0]?.partition === partition;
      return end - depth > start && !isOldest && (first === undefined || kept.has(first));
    });
    // Transaction markers, aborted records and compaction leave fewer records than offsets.
    if (depth >= count) covered = depth;
    depth = Math.min(depth * DEPTH_FACTOR, covered === 0 ? count : covered + RECORDS_PER_REQUEST_MAX);
  }
  return latest;
}

/** Reads the last `depth` offsets of each log. Responses are limited in bytes, so one range can take several requests. */
async function* readTails(read: ReadPage, logs: OffsetRange[], depth: number): AsyncGenerator<RecordRow[]> {
  const pending = trimRanges(logs, ({ end }) => end - depth);
  while (pending.length > 0) {
    const ranges = pending.splice(0, PARTITIONS_PER_REQUEST_MAX);
    const offsets = offsetCount(ranges);
    const { rows, next } = await read(cursorAt(ranges), Math.min(offsets, RECORDS_PER_REQUEST_MAX)).catch(skipDeleted);
    // Records appended during the search are left for the next refresh.
    const ends = new Map(ranges.map(({ partition, end }) => [partition, end]));
    yield rows.filter(({ partition, offset }) => offset < (ends.get(partition) ?? 0));
    const unread = unreadRanges(ranges, next);
    if (rows.length > 0 || offsetCount(unread) < offsets) pending.unshift(...unread);
  }
}

/** Retention can move the start of a log after its offsets were listed. */
function skipDeleted(error: unknown): RecordsPage {
  const next = correctedCursor(error);
  if (next === undefined) throw error;
  return { rows: [], next };
}

function offsetCount(ranges: OffsetRange[]): number {
  return ranges.reduce((sum, { start, end }) => sum + end - start, 0);
}

function byTime(a: RecordRow, b: RecordRow): number {
  return compareMillis(a.timestamp, b.timestamp) || a.partition - b.partition || a.offset - b.offset;
}

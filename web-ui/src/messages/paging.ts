// Maps the URL to search requests, and a page to the URLs of its neighbors.
//
// A position lies between messages. A page starts at its position or, with `back`, ends there. So the URL alone leads
// to both neighbors: one lies beyond the server's `next`, and the other on the opposite side of the position.
import type { Schemas } from "../api/client";
import { cursorAt, type OffsetRange } from "../api/cursor";
import { fetchLatest } from "../api/latest";
import { fetchRecords } from "../api/records";
import { fetchSearchStep, type Order, SEARCH_PARTITIONS_MAX } from "../api/search";
import { NO_PROGRESS, type PageSource } from "./scan";
import { isFiltered, type MessagesSearch, PAGE_SIZE_DEFAULT, periodStart, startOf } from "./search";

/** The selected partitions that can be read. */
export interface Logs {
  ranges: OffsetRange[];
  /** Some selected partitions have no leader. */
  isPartial: boolean;
}

export function logsOf(detail: Schemas["TopicDetail"], selected: number | undefined): Logs {
  const partitions = detail.partitions.filter(({ partition }) => selected === undefined || partition === selected);
  const ranges = partitions.flatMap(({ partition, start, end }) =>
    typeof start === "number" && typeof end === "number" ? [{ partition, start, end }] : [],
  );
  return { ranges, isPartial: ranges.length < partitions.length };
}

export function readOrder({ from, back }: MessagesSearch): Order {
  return (from === undefined) === (back === undefined) ? "newest" : "oldest";
}

/** Whether the page shows the end of the log, unfiltered. */
export function isLatest(search: MessagesSearch): boolean {
  return search.from === undefined && search.cursor === undefined && !isFiltered(search);
}

/** The page's position as parameters of a search. */
function positionOf({ from, cursor, partition }: MessagesSearch, logs: Logs): { from?: string; cursor?: string } {
  if (cursor !== undefined) return { cursor };
  const [kind, argument] = startOf(from);
  // The server moves an offset outside a log to its nearest end.
  const everyPartitionAt = (offset: number | "end") => ({
    cursor: cursorAt(logs.ranges.map((log) => ({ ...log, start: offset === "end" ? log.end : offset }))),
  });
  // The API takes an offset for one partition only.
  if (kind === "offset" && partition === undefined) return everyPartitionAt(Number(argument));
  // A cursor leaves out the partitions without a leader, which would fail the whole request.
  if (logs.isPartial && kind !== "time") return everyPartitionAt(kind === "last" ? "end" : 0);
  return { from };
}

export function pageSource(topic: string, search: MessagesSearch, logs: Logs): PageSource {
  const { partition, text, filter, format = "auto" } = search;
  const since = periodStart(search.within);
  const query = { topic, partition, text, filter, format, since, order: readOrder(search) };
  const read: PageSource["read"] = async (next, size, signal) => {
    if (logs.isPartial && logs.ranges.length === 0) return { rows: [], next: null, progress: NO_PROGRESS };
    if (logs.ranges.length > SEARCH_PARTITIONS_MAX && isLatest(search)) {
      const latest = await fetchLatest(
        (cursor, limit) => fetchRecords({ topic, format, cursor, limit }, signal),
        logs.ranges,
        size,
      );
      const rows = latest.filter(({ timestamp }) => since === undefined || timestamp >= since).reverse();
      return { rows, next: null, progress: NO_PROGRESS };
    }
    const position = next === null ? positionOf(search, logs) : { cursor: next };
    return fetchSearchStep({ ...query, ...position, limit: size }, signal);
  };
  return { size: search.limit ?? PAGE_SIZE_DEFAULT, isReversed: search.back === true, read };
}

export type Neighbor = Pick<MessagesSearch, "cursor" | "back"> | null;

export function neighbors(search: MessagesSearch, next: string | null): { newer: Neighbor; older: Neighbor } {
  const { from, cursor, back } = search;
  const isAtEdge = cursor === undefined && (from === undefined || from === "earliest");
  const onward: Neighbor = next === null ? null : { cursor: next, back };
  const opposite: Neighbor = isAtEdge ? null : { cursor, back: back ? undefined : true };
  return readOrder(search) === "newest" ? { newer: opposite, older: onward } : { newer: onward, older: opposite };
}

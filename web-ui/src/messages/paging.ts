// Maps the URL to search requests, and a page to the URLs of its neighbors.
//
// A position lies between messages. A page starts at its position or, with `back`, ends there. So the URL alone leads
// to both neighbors: one lies beyond the server's `next`, and the other on the opposite side of the position.
import type { Schemas } from "../api/client";
import { cursorAt, type OffsetRange } from "../api/cursor";
import { fetchLatest } from "../api/latest";
import { fetchRecords } from "../api/records";
import { fetchSearchStep, type Order, SEARCH_PARTITIONS_MAX, type SearchQuery, type SearchStep } from "../api/search";
import { isHeldBack } from "../topics/queries";
import { NO_PROGRESS, type PageSource } from "./scan";
import { FIRST_PAGE, isFiltered, type MessagesSearch, PAGE_SIZE_DEFAULT, periodStart, startOf } from "./search";

/** The selected partitions that can be read. */
export interface Logs {
  /** Each ends where the reader stops. */
  ranges: OffsetRange[];
  /** The partitions in which that is the start of an open transaction. */
  heldBack: number[];
  /** Some selected partitions have no leader. */
  isPartial: boolean;
}

export function logsOf(detail: Schemas["TopicDetail"], { partition: selected, isolation_level }: MessagesSearch): Logs {
  const isCommitted = isolation_level === undefined;
  const partitions = detail.partitions.filter(({ partition }) => selected === undefined || partition === selected);
  const ranges = partitions.flatMap(({ partition, start, end, last_stable_offset: stable }) =>
    start === null || end === null ? [] : [{ partition, start, end: isCommitted ? (stable ?? end) : end }],
  );
  const heldBack = isCommitted ? partitions.filter(isHeldBack).map(({ partition }) => partition) : [];
  return { ranges, heldBack, isPartial: ranges.length < partitions.length };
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

function queryOf(topic: string, search: MessagesSearch): SearchQuery {
  const { partition, text, filter, isolation_level, format = "auto" } = search;
  return { topic, partition, text, filter, format, isolation_level, since: periodStart(search.within), order: readOrder(search) };
}

/** The search from its first page on. */
export function wholeSearch(topic: string, search: MessagesSearch, logs: Logs): SearchQuery {
  const first = { ...search, ...FIRST_PAGE };
  return { ...queryOf(topic, first), ...positionOf(first, logs) };
}

export function pageSource(topic: string, search: MessagesSearch, logs: Logs): PageSource {
  const query = queryOf(topic, search);
  const { format, isolation_level, since } = query;
  const read: PageSource["read"] = async (next, size, signal) => {
    if (logs.isPartial && logs.ranges.length === 0) return { rows: [], next: null, progress: NO_PROGRESS };
    if (logs.ranges.length > SEARCH_PARTITIONS_MAX && isLatest(search)) {
      const latest = await fetchLatest(
        (cursor, limit) => fetchRecords({ topic, format, isolation_level, cursor, limit }, signal),
        logs.ranges,
        size,
      );
      const rows = latest.filter(({ timestamp }) => since === undefined || timestamp >= since).reverse();
      return { rows, next: null, progress: { ...NO_PROGRESS, heldBack: logs.heldBack } };
    }
    const position = next === null ? positionOf(search, logs) : { cursor: next };
    return fetchSearchStep({ ...query, ...position, limit: size }, signal);
  };
  return { size: search.limit ?? PAGE_SIZE_DEFAULT, isReversed: search.back === true, read };
}

/** The partitions in which this page would have newer messages if no transaction were open. */
export function heldBackOn(search: MessagesSearch, logs: Logs, { next, progress }: Pick<SearchStep, "next" | "progress">): number[] {
  if (readOrder(search) === "oldest") return next === null ? progress.heldBack : [];
  // Such a page starts at a cursor, so the server does not know that it is the newest.
  return logs.isPartial && (search.from ?? search.cursor) === undefined ? logs.heldBack : progress.heldBack;
}

export type Neighbor = Pick<MessagesSearch, "cursor" | "back"> | null;

export function neighbors(search: MessagesSearch, next: string | null): { newer: Neighbor; older: Neighbor } {
  const { from, cursor, back } = search;
  const isAtEdge = cursor === undefined && (from === undefined || from === "earliest");
  const onward: Neighbor = next === null ? null : { cursor: next, back };
  const opposite: Neighbor = isAtEdge ? null : { cursor, back: back ? undefined : true };
  return readOrder(search) === "newest" ? { newer: opposite, older: onward } : { newer: onward, older: opposite };
}

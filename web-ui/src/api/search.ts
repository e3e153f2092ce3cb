// The routes that search and export a topic.
import { elements, integerOf, members, stringOf } from "../json/text";
import { type Millis, parseMillis } from "../time";
import { fetchText, formatParameters, readRecord, type RecordRow, type RecordsQuery, topicUrl } from "./records";

/** The most partitions that one search reads. */
export const SEARCH_PARTITIONS_MAX = 1000;
/** How long the server scans per request, and so how often progress is reported. */
const SCAN_MS = 500;

export type Order = "newest" | "oldest";

export interface SearchQuery extends RecordsQuery {
  order: Order;
  since?: Millis;
  until?: Millis;
}

export interface Progress {
  records: number;
  bytes: number;
  elapsedMs: number;
  /** The number of records on which the condition failed. */
  filterErrors: number;
  firstFilterError: string | null;
  offsetsRemaining: number;
  /** The timestamp that the search has come to. */
  reached: Millis | null;
  /** The partitions whose newest records are left out, because they are behind an open transaction. */
  heldBack: number[];
}

export interface SearchStep {
  rows: RecordRow[];
  /** Null at the end of the log. */
  next: string | null;
  progress: Progress;
}

export function searchUrl({ topic, format, ...query }: SearchQuery & { count?: true }): string {
  return topicUrl(topic, "search", { ...query, ...formatParameters(format), wait: SCAN_MS });
}

export async function fetchSearchStep(query: SearchQuery, signal: AbortSignal): Promise<SearchStep> {
  const found = members(await fetchText(searchUrl(query), { signal }));
  const progress = members(found.get("progress") ?? "{}");
  const count = (name: string) => Number(progress.get(name) ?? 0);
  return {
    rows: elements(found.get("records") ?? "[]").map((record) => readRecord(record, query.format)),
    next: stringOf(found.get("next")),
    progress: {
      records: count("records_read"),
      bytes: count("bytes_read"),
      elapsedMs: count("elapsed_ms"),
      filterErrors: count("filter_errors"),
      firstFilterError: stringOf(progress.get("first_filter_error")),
      offsetsRemaining: count("offsets_remaining"),
      reached: parseMillis(progress.get("reached_timestamp")),
      heldBack: elements(found.get("held_back_partitions") ?? "[]").map(Number),
    },
  };
}

/** Searches to the end, and reports the number of matches so far after each request. */
export async function countMatches(query: SearchQuery, onCount: (count: number) => void, signal: AbortSignal): Promise<void> {
  let count = 0;
  let next: string | null = null;

  do {
    const position = next === null ? {} : { from: undefined, cursor: next };
    const page = members(await fetchText(searchUrl({ ...query, ...position, count: true }), { signal }));
    count += integerOf(page.get("matches"), "the number of matches");
    next = stringOf(page.get("next"));
    onCount(count);
  } while (next !== null);
}

export type FileFormat = "ndjson" | "csv" | "json";

export interface FileOptions {
  format: FileFormat;
  /** JSON fields that become additional columns of records in CSV. */
  columns?: string;
  /** Plain values instead of records. */
  values?: true;
  /** What is added to plain values: `key`, `time` and `window`, with commas between them. */
  with?: string;
  /** Only the last record of each key and window. */
  latest?: true;
  skip_errors?: true;
}

export function exportUrl({ topic, format, ...query }: SearchQuery, file: FileOptions): string {
  return topicUrl(topic, "export", { ...file, ...query, ...formatParameters(format) });
}

// The routes that search and export a topic.
import { elements, members, stringOf } from "../json/text";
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

export async function fetchSearchStep({ topic, format, ...query }: SearchQuery, signal: AbortSignal): Promise<SearchStep> {
  const url = topicUrl(topic, "search", { ...query, ...formatParameters(format), wait: SCAN_MS });
  const found = members(await fetchText(url, { signal }));
  const progress = members(found.get("progress") ?? "{}");
  const count = (name: string) => Number(progress.get(name) ?? 0);
  return {
    rows: elements(found.get("records") ?? "[]").map((record) => readRecord(record, format)),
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

export type FileFormat = "ndjson" | "csv";

/** `fields` become additional columns of a CSV file. */
export function exportUrl({ topic, format, ...query }: SearchQuery, file: FileFormat, fields: string[], skipsErrors = false): string {
  const columns = file === "csv" ? fields.join(",") : undefined;
  return topicUrl(topic, "export", { format: file, ...query, ...formatParameters(format), columns, skip_errors: skipsErrors ? "true" : undefined });
}

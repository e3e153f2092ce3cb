// The requests of an import. The server reads the file, so the UI and `topic load` give the same records.
import { api, responseBody } from "../api/client";
import { isMissing } from "../api/problem";
import { fetchText, type Payload, topicUrl } from "../api/records";
import type { operations } from "../api/schema";
import { elements, integerOf, members, stringOf } from "../json/text";
import { type Millis, parseMillis } from "../time";

export const IMPORT_MUTATION = ["import"];
/** The limit of the route. */
export const FILE_BYTES_MAX = 64 * 1024 * 1024;
/** Times that span years would otherwise be deleted, or start a segment for each week. */
const FILE_TOPIC_CONFIGS = { "retention.ms": "-1", "segment.ms": "31536000000000" };

export type Options = { [Name in keyof NonNullable<operations["ingest"]["parameters"]["query"]>]?: string };
export type Report = operations["ingest"]["responses"][200]["content"]["application/json"];
export type Found = NonNullable<Report["found"]>;

export interface Target {
  topic: string;
  /** False while the name is invalid or still being typed. */
  isReady: boolean;
  onWritten: () => void;
}

export interface PreviewRow {
  id: number;
  line: number;
  key: string | null;
  timestamp: Millis | null;
  value: Payload;
}

export interface Preview {
  report: Report;
  found: Found;
  rows: PreviewRow[];
}

function post(topic: string, file: File, options: Options, headers: Record<string, string>, signal?: AbortSignal): Promise<string> {
  // The browser's own content type is unreliable: on Windows, it calls a CSV file a workbook.
  const request = { method: "POST", body: file, headers: { "content-type": "application/octet-stream", ...headers }, signal };
  return fetchText(topicUrl(topic, "ingest", { filename: file.name, ...options }), request);
}

export async function fetchPreview(topic: string, file: File, options: Options, signal: AbortSignal): Promise<Preview> {
  const text = await post(topic, file, { ...options, dry_run: "true" }, {}, signal);
  const report = JSON.parse(text) as Report;
  if (!report.found) throw new Error("the server's response is incomplete");

  return { report, found: report.found, rows: elements(members(text).get("records") ?? "[]").map(previewRow) };
}

function previewRow(text: string, id: number): PreviewRow {
  const record = members(text);
  const json = record.get("value") ?? "null";
  const string = stringOf(json);

  return {
    id,
    line: integerOf(record.get("line"), "the line"),
    key: stringOf(record.get("key")),
    timestamp: parseMillis(record.get("timestamp")),
    value: string === null ? { kind: "json", text: json } : { kind: "text", text: string },
  };
}

/** Writes all records or none. A repetition with the same key writes nothing more. */
export async function ingest(topic: string, file: File, options: Options, idempotencyKey: string): Promise<Report> {
  return JSON.parse(await post(topic, file, options, { "idempotency-key": idempotencyKey })) as Report;
}

/** `crypto.randomUUID` does not exist over plain HTTP. */
export function newIdempotencyKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/** Returns whether the topic was missing. */
export async function createMissingTopic(topic: string): Promise<boolean> {
  try {
    await responseBody(api.GET("/api/v1/topics/{topic}", { params: { path: { topic } } }));
    return false;
  } catch (error) {
    if (!isMissing(error)) throw error;
  }

  await responseBody(api.POST("/api/v1/topics", { body: { name: topic, partitions: 1, configs: FILE_TOPIC_CONFIGS } }));
  return true;
}

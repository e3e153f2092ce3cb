// Reads and writes records. Keys and values stay text from the response to the page, so no number is rounded.
import { elements, integerOf, members, stringOf } from "../json/text";
import { stringifySearch } from "../search";
import { type Millis, NO_TIMESTAMP, parseMillis } from "../time";
import { serverUrl } from "./client";
import { problemOfResponse } from "./problem";

/** The requested format. `auto` uses the topic's serdes, or the API's defaults if it has none. */
export type PayloadFormat = "auto" | "text" | "base64";

/** A key or a value. */
export interface Payload {
  /** A value of kind `null` is a tombstone. */
  kind: "null" | "json" | "text" | "base64";
  text: string;
  /** Why the payload could not be decoded in the requested format. */
  decodeError?: string;
}

export interface RecordHeader {
  name: string;
  /** null: the header has no value. */
  value: string | null;
  isBase64: boolean;
}

export interface RecordRow {
  /** `partition:offset`. */
  id: string;
  partition: number;
  offset: number;
  timestamp: Millis;
  key: Payload;
  value: Payload;
  headers: RecordHeader[];
}

export interface RecordsPage {
  rows: RecordRow[];
  next: string;
}

const NULL_PAYLOAD: Payload = { kind: "null", text: "" };

function payload(found: Map<string, string>, name: "key" | "value", format: PayloadFormat): Payload {
  const decodeError = stringOf(found.get(`${name}_error`));
  const base64 = stringOf(found.get(`${name}_base64`));
  if (base64 !== null) return raw(base64, decodeError ?? undefined);
  const text = found.get(name);
  if (text === undefined || text === "null") return NULL_PAYLOAD;
  const string = stringOf(text);
  if (format === "base64" && string !== null) return { kind: "base64", text: string };
  if (format === "text" && string !== null) return { kind: "text", text: string };
  // A key without a serde arrives as a JSON string. Show it without the quotes.
  if (name === "key" && string !== null) return { kind: "text", text: string };
  return { kind: "json", text };
}

/** Bytes that failed to decode: text if they are valid UTF-8, otherwise base64. */
function raw(base64: string, decodeError: string | undefined): Payload {
  const bytes = Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
  try {
    return { kind: "text", text: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes), decodeError };
  } catch {
    return { kind: "base64", text: base64, decodeError };
  }
}

function header(text: string): RecordHeader {
  const found = members(text);
  const base64 = stringOf(found.get("value_base64"));
  return {
    name: stringOf(found.get("name")) ?? "",
    value: base64 ?? stringOf(found.get("value")),
    isBase64: base64 !== null,
  };
}

export function readRecord(text: string, format: PayloadFormat): RecordRow {
  const found = members(text);
  const partition = integerOf(found.get("partition"), "the partition");
  const offset = integerOf(found.get("offset"), "the offset");
  return {
    id: `${partition}:${offset}`,
    partition,
    offset,
    timestamp: parseMillis(found.get("timestamp")) ?? NO_TIMESTAMP,
    key: payload(found, "key", format),
    value: payload(found, "value", format),
    headers: elements(found.get("headers") ?? "[]").map(header),
  };
}

export function readRecordsPage(text: string, format: PayloadFormat): RecordsPage {
  const found = members(text);
  return {
    rows: elements(found.get("records") ?? "[]").map((record) => readRecord(record, format)),
    next: stringOf(found.get("next")) ?? "",
  };
}

export interface RecordsQuery {
  topic: string;
  partition?: number;
  from?: string;
  cursor?: string;
  limit?: number;
  format: PayloadFormat;
}

export function recordsUrl({ topic, format, ...query }: RecordsQuery): string {
  const formats = format === "auto" ? {} : { key_format: format, value_format: format };
  return serverUrl(`/api/v1/topics/${encodeURIComponent(topic)}/records${stringifySearch({ ...query, ...formats })}`);
}

export async function fetchRecords(query: RecordsQuery, signal?: AbortSignal): Promise<RecordsPage> {
  const response = await fetch(recordsUrl(query), { signal, headers: { accept: "application/json" } });
  if (!response.ok) throw await problemOfResponse(response);
  return readRecordsPage(await response.text(), query.format);
}

export interface NewRecord {
  partition?: number;
  keyFormat: "json" | "text" | "base64";
  /** null: no key. */
  key: string | null;
  valueFormat: "json" | "text" | "base64";
  /** null: a tombstone. */
  value: string | null;
  headers: { name: string; value: string }[];
}

/** Builds the request body. JSON is inserted exactly as typed. */
export function produceBody(record: NewRecord): string {
  const written = (format: string, text: string | null) => {
    if (text === null) return "null";
    return format === "json" ? text : JSON.stringify(text);
  };
  const parts = [
    `"key":${written(record.keyFormat, record.key)}`,
    `"value":${written(record.valueFormat, record.value)}`,
    `"headers":${JSON.stringify(record.headers)}`,
  ];
  if (record.partition !== undefined) parts.push(`"partition":${record.partition}`);
  return `{"records":[{${parts.join(",")}}]}`;
}

/** Writes one record and returns its partition and offset. */
export async function produce(topic: string, record: NewRecord): Promise<{ partition: number; offset: number }> {
  const formats = new URLSearchParams({ key_format: record.keyFormat, value_format: record.valueFormat });
  const url = serverUrl(`/api/v1/topics/${encodeURIComponent(topic)}/records?${formats.toString()}`);
  const response = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: produceBody(record),
  });
  if (!response.ok) throw await problemOfResponse(response);
  const [written] = elements(members(await response.text()).get("offsets") ?? "[]");
  const position = members(written ?? "{}");
  return {
    partition: integerOf(position.get("partition"), "the partition"),
    offset: integerOf(position.get("offset"), "the offset"),
  };
}

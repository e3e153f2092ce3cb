// Reads records. Keys and values stay text from the response to the page, so no number is rounded.
import { elements, integerOf, members, stringOf } from "../json/text";
import { stringifySearch } from "../search";
import { type Millis, NO_TIMESTAMP, parseMillis, requestTime } from "../time";
import { serverUrl } from "./client";
import { problemOfResponse } from "./problem";
import { send } from "./session";

/** The requested format. `auto` uses the topic's serde, else JSON, else text, else base64. `schema` is the same for a record without a schema. */
export type PayloadFormat = "schema" | "auto" | "text" | "base64";

/** The server reads only committed records unless it gets this. */
export type Isolation = "read_uncommitted" | undefined;

/** A registered schema. `message` is the name of a Protobuf message. */
export interface RecordSchema {
  id: number;
  subject: string;
  version: number;
  message?: string;
}

/** A key or a value. */
export interface Payload {
  /** A value of kind `null` is a tombstone. */
  kind: "null" | "json" | "text" | "base64";
  text: string;
  /** Why the payload could not be decoded in the requested format. */
  decodeError?: string;
  /** The schema that converts between the JSON and the stored bytes. Other kinds ignore it. */
  schema?: RecordSchema;
}

export interface RecordHeader {
  name: string;
  /** The stored name, if it is not UTF-8. */
  nameBase64?: string;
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
  const schema = found.get(`${name}_schema`);
  if (text !== undefined && schema?.startsWith("{")) return { kind: "json", text, schema: JSON.parse(schema) as RecordSchema };
  const kind = stringOf(found.get(`${name}_format`)) ?? format;
  // A stored JSON `null` has a format, and a tombstone has none.
  if (text === undefined || (text === "null" && kind !== "json")) return NULL_PAYLOAD;
  if (kind === "text" || kind === "base64") return { kind, text: stringOf(text) ?? text };
  return { kind: "json", text };
}

export function bytesOfBase64(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

/** Bytes that failed to decode: text if they are valid UTF-8, otherwise base64. */
function raw(base64: string, decodeError: string | undefined): Payload {
  const bytes = bytesOfBase64(base64);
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
    nameBase64: stringOf(found.get("name_base64")) ?? undefined,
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

/** The URL of a route below a topic. */
export function topicUrl(topic: string, route: string, query: Record<string, unknown> = {}): string {
  const sent = { ...query };
  for (const name of ["since", "until", "from"]) {
    const given = String(query[name]);
    if (/^(time:)?\d+$/.test(given)) sent[name] = requestTime(given);
  }
  return serverUrl(`/api/v1/topics/${encodeURIComponent(topic)}/${route}${stringifySearch(sent)}`);
}

export function formatParameters(format: PayloadFormat) {
  return { key_format: format, value_format: format };
}

/** Returns the response body unparsed, or throws a `ProblemError`. */
export async function fetchText(url: string, request: RequestInit): Promise<string> {
  const response = await send(url, request);
  if (!response.ok) throw await problemOfResponse(response);
  return response.text();
}

export interface RecordsQuery {
  topic: string;
  partition?: number;
  from?: string;
  cursor?: string;
  limit?: number;
  format: PayloadFormat;
  isolation_level?: Isolation;
  /** Text to find. Only for searches and event streams. */
  text?: string;
  /** A CEL condition. Only for searches and event streams. */
  filter?: string;
}

export function recordsUrl({ topic, format, ...query }: RecordsQuery): string {
  return topicUrl(topic, "records", { ...query, ...formatParameters(format) });
}

export async function fetchRecords(query: RecordsQuery, signal?: AbortSignal): Promise<RecordsPage> {
  return readRecordsPage(await fetchText(recordsUrl(query), { signal }), query.format);
}

/** The URL of the record with the id `partition:offset`. */
export function recordUrl(topic: string, id: string, query?: Record<string, string | undefined>): string {
  const [partition, offset] = id.split(":");
  return topicUrl(topic, `partitions/${partition}/records/${offset}`, query);
}

// The contents of the produce form, and the record that they stand for.
import type { NewRecord } from "../api/produce";
import type { Payload, RecordHeader, RecordRow } from "../api/records";

export interface Draft {
  key: Payload;
  value: Payload;
  /** One `name: value` per line. */
  headers: string;
  partition?: number;
  keepsTimestamp: boolean;
}

/** A message to produce again. */
export interface Original {
  decoded: RecordRow;
  /** In base64. Decoding can lose bytes: a serde may drop fields, and JSON loses the whitespace around it. */
  stored: RecordRow;
}

export function draftOf(original: Original | undefined): Draft {
  if (original === undefined) {
    return { key: { kind: "text", text: "" }, value: { kind: "json", text: "" }, headers: "", keepsTimestamp: false };
  }
  const { key, value, headers, partition } = original.decoded;
  return { key, value, headers: headers.map(headerLine).join("\n"), partition, keepsTimestamp: false };
}

/** Each key, value and header that was not edited keeps the original's bytes. Throws on an invalid header. */
export function recordOf(draft: Draft, original: Original | undefined): NewRecord {
  const payload = (name: "key" | "value") => {
    const { kind, text } = draft[name];
    return original?.decoded[name].kind === kind && original.decoded[name].text === text ? original.stored[name] : draft[name];
  };
  return {
    partition: draft.partition,
    timestamp: draft.keepsTimestamp ? original?.stored.timestamp : undefined,
    key: payload("key"),
    value: payload("value"),
    headers: readHeaders(draft.headers, original?.stored.headers ?? []),
  };
}

function headerLine({ name, value, isBase64 }: RecordHeader): string {
  return `${name}: ${value ?? "(null)"}${isBase64 ? " (base64)" : ""}`.replace(/[\r\n]/g, "↵");
}

function readHeaders(text: string, originals: RecordHeader[]): RecordHeader[] {
  const unused = [...originals];
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return lines.flatMap((line) => {
    const index = unused.findIndex((header) => headerLine(header) === line);
    if (index >= 0) return unused.splice(index, 1);
    const colon = line.indexOf(":");
    if (colon < 1) throw new Error(`invalid header “${line}”: expected name: value`);
    return { name: line.slice(0, colon).trim(), value: line.slice(colon + 1).trim(), isBase64: false };
  });
}

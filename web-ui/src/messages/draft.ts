// The contents of the produce form, and the record that they stand for.
import type { NewRecord } from "../api/produce";
import { bytesOfBase64, type Payload, type RecordHeader, type RecordRow } from "../api/records";
import { headerLine, readHeaderLine } from "./headerLines";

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

/** The key and value that a new message starts with, if its topic has schemas. */
export type Blanks = Partial<Pick<Draft, "key" | "value">>;

export function draftOf(original: Original | undefined, blanks: Blanks = {}): Draft {
  if (original === undefined) {
    const { key = { kind: "text", text: "" }, value = { kind: "json", text: "" } } = blanks;
    return { key, value, headers: "", keepsTimestamp: false };
  }
  const { headers, partition } = original.decoded;
  const key = editable(original, "key");
  const value = editable(original, "value");
  return { key, value, headers: headers.map(headerLine).join("\n"), partition, keepsTimestamp: false };
}

/** Each key, value and header that was not edited keeps the original's bytes. Throws on an invalid header. */
export function recordOf(draft: Draft, original: Original | undefined): NewRecord {
  const record: NewRecord = {
    partition: draft.partition,
    timestamp: draft.keepsTimestamp ? original?.stored.timestamp : undefined,
    key: draft.key,
    value: draft.value,
    headers: readHeaders(draft.headers, original?.stored.headers ?? []),
  };
  if (original === undefined) return record;
  for (const part of ["key", "value"] as const) {
    const before = editable(original, part);
    const now = draft[part];
    const namesSchema = ({ name }: RecordHeader) => name === `__${part}_schema_id`;
    const isEdited = before.kind !== now.kind || before.text !== now.text || before.schema?.message !== now.schema?.message;
    // Bytes whose schema is named in a header cannot be read without that header.
    const losesSchema =
      now.schema !== undefined && original.stored.headers.findLast(namesSchema) !== record.headers.findLast(namesSchema);
    // The header describes the old bytes, and would make readers misread new ones.
    if (isEdited || losesSchema) record.headers = record.headers.filter((header) => !namesSchema(header));
    else record[part] = original.stored[part];

    // As JSON in a request, the text would lose the whitespace around it.
    const isPadded = before.text !== original.decoded[part].text;
    if (isEdited && isPadded && now.kind === "json") record[part] = { kind: "text", text: now.text };
  }
  return record;
}

/** The part as the form shows it: decoded, but with the whitespace that is stored around its JSON. */
function editable(original: Original, part: "key" | "value"): Payload {
  const decoded = original.decoded[part];
  if (decoded.kind !== "json" || decoded.schema !== undefined) return decoded;

  const text = new TextDecoder().decode(bytesOfBase64(original.stored[part].text));
  return text.trim() === decoded.text ? { kind: "json", text } : decoded;
}

function readHeaders(text: string, originals: RecordHeader[]): RecordHeader[] {
  const unused = [...originals];
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return lines.flatMap((line) => {
    const index = unused.findIndex((header) => headerLine(header) === line);
    if (index >= 0) return unused.splice(index, 1);

    const header = readHeaderLine(line);
    header.nameBase64 = originals.find(({ name }) => name === header.name)?.nameBase64;
    return header;
  });
}

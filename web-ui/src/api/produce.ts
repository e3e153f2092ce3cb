// Writes records. JSON is sent exactly as given.
import { elements, integerOf, members } from "../json/text";
import type { Millis } from "../time";
import { type Problem, problemOfResponse } from "./problem";
import { fetchText, type Payload, type RecordHeader, topicUrl } from "./records";
import { send } from "./session";

export interface NewRecord {
  partition?: number;
  timestamp?: Millis;
  key: Payload;
  value: Payload;
  headers: RecordHeader[];
}

function payloadMembers(name: "key" | "value", { kind, text, schema }: Payload): string {
  if (kind === "null") return `"${name}":null`;
  if (kind === "json" && schema !== undefined) return `"${name}":${text},"${name}_format":"schema","${name}_schema":${JSON.stringify(schema)}`;
  return `"${name}":${kind === "json" ? text : JSON.stringify(text)},"${name}_format":"${kind}"`;
}

function recordJson({ partition, timestamp, key, value, headers }: NewRecord): string {
  const written = headers.map((header) => ({
    name: header.name,
    name_base64: header.nameBase64,
    [header.isBase64 ? "value_base64" : "value"]: header.value,
  }));
  const parts = [payloadMembers("key", key), payloadMembers("value", value), `"headers":${JSON.stringify(written)}`];
  if (partition !== undefined) parts.push(`"partition":${partition}`);
  // `offset` marks a copy, which can also keep the -1 of a record without a timestamp.
  if (timestamp !== undefined) parts.push(`"timestamp":${timestamp},"offset":0`);
  return `{${parts.join(",")}}`;
}

/** Writes one record and returns its partition and offset. */
export async function produce(topic: string, record: NewRecord): Promise<{ partition: number; offset: number }> {
  const answer = await fetchText(topicUrl(topic, "records"), {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: `{"records":[${recordJson(record)}]}`,
  });
  const [written] = elements(members(answer).get("offsets") ?? "[]");
  const position = members(written ?? "{}");
  return {
    partition: integerOf(position.get("partition"), "the partition"),
    offset: integerOf(position.get("offset"), "the offset"),
  };
}

export interface LinesReport {
  written: number;
  failures: { index: number; error: Problem }[];
  /** Why the server stopped before the last line. */
  error?: Problem;
}

type ReportLine = LinesReport["failures"][number] | { done: boolean; written: number; error?: Problem };

/** Writes one record per line of NDJSON. */
export async function produceLines(topic: string, lines: string[]): Promise<LinesReport> {
  const response = await send(topicUrl(topic, "records", { reports: "errors" }), {
    method: "POST",
    headers: { "content-type": "application/x-ndjson" },
    body: `${lines.join("\n")}\n`,
  });

  // If no line was stored, the status is an error, but the body still has the reports.
  const hasReports = response.ok || response.headers.get("content-type")?.startsWith("application/x-ndjson");
  if (!hasReports) throw await problemOfResponse(response);

  const answer = await response.text();
  const reports = answer.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as ReportLine]));
  const summary = reports.find((report) => "done" in report);
  if (summary === undefined) throw new Error("the server's response is incomplete");
  return { written: summary.written, failures: reports.filter((report) => "index" in report), error: summary.error };
}

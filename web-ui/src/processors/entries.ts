// Reads the entries of stores and the outcome of a test. Values and times are taken from the text, so they stay exact.
import type { Schemas } from "../api/client";
import type { Payload } from "../api/records";
import { elements, members } from "../json/text";
import { type Millis, parseMillis } from "../time";

export interface Entry {
  /** The position in its list. */
  index: number;
  key: Payload;
  value: Payload;
  windowStart: Millis | null;
  windowEnd: Millis | null;
  timestamp: Millis | null;
}

export interface StorePage {
  store: string;
  partition: number;
  entries: Entry[];
  /** Null on the last page. */
  cursor: string | null;
}

export type TestRecord = Entry & Pick<Schemas["TestRecord"], "topic" | "input" | "offset" | "reason">;

export interface TestOutcome extends Omit<Schemas["ProcessorTest"], "results" | "rejections" | "late" | "state"> {
  results: TestRecord[];
  rejections: TestRecord[];
  late: TestRecord[];
  state: StorePage[];
}

export function readStorePage(text: string): StorePage {
  const { store, partition, cursor } = JSON.parse(text) as Schemas["ProcessorStore"];
  return { store, partition, cursor, entries: elements(members(text).get("entries") ?? "[]").map(readEntry) };
}

export function readTestOutcome(text: string): TestOutcome {
  const lists = members(text);
  const list = (name: string) => elements(lists.get(name) ?? "[]");
  return {
    ...(JSON.parse(text) as Schemas["ProcessorTest"]),
    results: list("results").map(readTestRecord),
    rejections: list("rejections").map(readTestRecord),
    late: list("late").map(readTestRecord),
    state: list("state").map(readStorePage),
  };
}

function readTestRecord(text: string, index: number): TestRecord {
  const { topic, input, offset, reason } = JSON.parse(text) as Schemas["TestRecord"];
  return { ...readEntry(text, index), topic, input, offset, reason };
}

function readEntry(text: string, index: number): Entry {
  const fields = members(text);
  const payload = (name: string): Payload => {
    const kind = JSON.parse(fields.get(`${name}_format`) ?? "null") as "json" | "text" | "base64" | null;
    const written = fields.get(name) ?? "null";
    if (kind === null) return { kind: "null", text: "" };
    return { kind, text: kind === "json" ? written : (JSON.parse(written) as string) };
  };
  return {
    index,
    key: payload("key"),
    value: payload("value"),
    windowStart: parseMillis(fields.get("window_start")),
    windowEnd: parseMillis(fields.get("window_end")),
    timestamp: parseMillis(fields.get("timestamp")),
  };
}

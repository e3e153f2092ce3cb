// Builds rows for unit tests.
import type { RecordRow } from "../api/records";

export function jsonRow(text: string, offset = 0): RecordRow {
  return {
    id: `0:${offset}`,
    partition: 0,
    offset,
    timestamp: 0,
    key: { kind: "null", text: "" },
    value: { kind: "json", text },
    headers: [],
  };
}

import { expect, test, vi } from "vitest";
import type { Payload, RecordRow } from "../api/records";
import { type Draft, draftOf, recordOf } from "./draft";

vi.hoisted(() => vi.stubGlobal("document", { baseURI: "http://node.test/ui/" }));

const schema = { id: 1, subject: "t-value", version: 1 };
const bytes: Payload = { kind: "base64", text: "Ag==" };
const headers = ["__key_schema_id", "__value_schema_id", "trace"].map((name) => ({ name, value: "AQ==", isBase64: true }));
const stored: RecordRow = { id: "0:0", partition: 0, offset: 0, timestamp: 0, key: bytes, value: bytes, headers };
const json: Payload = { kind: "json", text: "1", schema };
const original = { stored, decoded: { ...stored, key: json, value: json } };

function written(change: Partial<Draft>) {
  const record = recordOf({ ...draftOf(original), ...change }, original);
  return [record.key, record.value, record.headers.map(({ name }) => name).join()];
}

test("a part that is not edited keeps its bytes and its schema header", () => {
  expect(written({})).toEqual([bytes, bytes, "__key_schema_id,__value_schema_id,trace"]);
});

test("a rewritten part loses its schema header", () => {
  const edits: Payload[] = [{ ...json, text: "2" }, { ...json, kind: "text" }, { ...json, kind: "null" }, { ...json, schema: { ...schema, message: "B" } }];
  for (const edited of edits) {
    expect(written({ value: edited })).toEqual([bytes, edited, "__key_schema_id,trace"]);
    expect(written({ key: edited })).toEqual([edited, bytes, "__value_schema_id,trace"]);
  }
});

test("a part whose schema header is removed is encoded again", () => {
  expect(written({ headers: "" })).toEqual([json, json, ""]);
});

test("a header keeps the bytes of its name when its value is edited", () => {
  const header = { name: "\uFFFD", nameBase64: "/w==", value: "1", isBase64: false };
  const row = { ...stored, headers: [header] };
  const message = { stored: row, decoded: row };

  expect(recordOf({ ...draftOf(message), headers: "\uFFFD: 2" }, message).headers).toEqual([{ ...header, value: "2" }]);
});

import { describe, expect, it, vi } from "vitest";

vi.hoisted(() => vi.stubGlobal("document", { baseURI: "http://node.test/ui/" }));
const { readRecord, readRecordsPage, recordsUrl, topicUrl } = await import("./records");

const record = (rest: string) => `{"partition":2,"offset":9007199254740991,"timestamp":12,${rest},"headers":[]}`;

describe("a record", () => {
  it("keeps the digits of its payload", () => {
    const { value } = readRecord(record('"key":"a","value":{"n":9223372036854775807,"x":1.10}'), "auto");
    expect(value).toEqual({ kind: "json", text: '{"n":9223372036854775807,"x":1.10}' });
  });

  it("is rejected if its offset would be rounded", () => {
    expect(() => readRecord('{"partition":0,"offset":9007199254740993,"timestamp":0}', "auto")).toThrow(RangeError);
  });

  it("distinguishes null, empty text and JSON keys", () => {
    const both = readRecord(record('"key":null,"value":null'), "auto");
    expect([both.key.kind, both.value.kind]).toEqual(["null", "null"]);
    expect(readRecord(record('"key":"","key_format":"text","value":"","value_format":"json"'), "auto")).toMatchObject({
      key: { kind: "text", text: "" },
      value: { kind: "json", text: '""' },
    });
    expect(readRecord(record('"key":12345678901234567890,"value":1'), "auto").key).toEqual({
      kind: "json",
      text: "12345678901234567890",
    });
  });

  it("with the JSON value null is not a tombstone", () => {
    expect(readRecord(record('"key":null,"value":null,"value_format":"json"'), "auto").value).toEqual({ kind: "json", text: "null" });
  });

  it("is text or base64 on request", () => {
    expect(readRecord(record('"key":"a","value":"{\\"a\\": 1}"'), "text").value).toEqual({ kind: "text", text: '{"a": 1}' });
    expect(readRecord(record('"key":"YQ==","value":"AA=="'), "base64")).toMatchObject({
      key: { kind: "base64", text: "YQ==" },
      value: { kind: "base64", text: "AA==" },
    });
  });

  it("that is not JSON falls back to text or base64, with the reason", () => {
    const text = readRecord(record('"key":null,"value":null,"value_error":"no JSON","value_base64":"w6Q="'), "auto");
    expect(text.value).toEqual({ kind: "text", text: "ä", decodeError: "no JSON" });
    const bytes = readRecord(record('"key":null,"value":null,"value_error":"no JSON","value_base64":"/w=="'), "auto");
    expect(bytes.value).toEqual({ kind: "base64", text: "/w==", decodeError: "no JSON" });
  });

  it("has text, binary and null headers", () => {
    const text = '{"partition":0,"offset":0,"timestamp":0,"key":null,"value":1,"headers":[' +
      '{"name":"a","value":"1"},{"name":"b","value":null,"value_base64":"/w=="},{"name":"c","value":null}]}';
    expect(readRecord(text, "auto").headers).toEqual([
      { name: "a", value: "1", isBase64: false },
      { name: "b", value: "/w==", isBase64: true },
      { name: "c", value: null, isBase64: false },
    ]);
  });
});

it("a page has records and a cursor", () => {
  const page = readRecordsPage(`{"records":[${record('"key":null,"value":1')}],"next":"*1,2"}`, "auto");
  expect(page.rows.map((row) => row.id)).toEqual(["2:9007199254740991"]);
  expect(page.next).toBe("*1,2");
});

it("the URL contains the query", () => {
  expect(recordsUrl({ topic: "a b", partition: 0, from: "offset:5", limit: 10, format: "auto" })).toBe(
    "http://node.test/api/v1/topics/a%20b/records?partition=0&from=offset%3A5&limit=10&key_format=auto&value_format=auto",
  );
  expect(recordsUrl({ topic: "t", format: "base64" })).toMatch(/\?key_format=base64&value_format=base64$/);
});

it("milliseconds with as many digits as seconds are sent as a date", () => {
  const sent = topicUrl("a", "search", { since: 1_700_000_000, until: 1_700_000_000_000, from: "offset:1700000000" });
  expect(decodeURIComponent(sent)).toContain("since=1970-01-20T16:13:20.000Z&until=1700000000000&from=offset:1700000000");
});

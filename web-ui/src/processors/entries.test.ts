import { expect, it } from "vitest";
import { readStorePage, readTestOutcome } from "./entries";

const BIG = "9223372036854775807";
const exact = `"key":"a\\"","key_format":"text","value":{"sum":${BIG},"mean":0.10},"value_format":"json","window_start":${BIG}`;
const store = `{"store":"windows","partition":2,"entries":[{${exact}}],"cursor":null}`;

it("values and times keep every digit", () => {
  expect(readStorePage(store).entries).toEqual([
    {
      index: 0,
      key: { kind: "text", text: 'a"' },
      value: { kind: "json", text: `{"sum":${BIG},"mean":0.10}` },
      windowStart: BigInt(BIG),
      windowEnd: null,
      timestamp: null,
    },
  ]);
});

it("a test's tombstone differs from the JSON value null", () => {
  const record = (format: string) => `{"key":"/w==","key_format":"base64","value":null,"value_format":${format},"offset":3}`;
  const outcome = readTestOutcome(`{"records":2,"results":[${record("null")},${record('"json"')}],"state":[${store}]}`);
  expect(outcome.results.map(({ value, offset }) => [value.kind, value.text, offset])).toEqual([
    ["null", "", 3],
    ["json", "null", 3],
  ]);
  expect([outcome.records, outcome.state[0]?.entries[0]?.windowStart]).toEqual([2, BigInt(BIG)]);
});

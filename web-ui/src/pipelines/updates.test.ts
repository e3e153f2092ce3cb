import { expect, it } from "vitest";
import { givesUpdates, lastUpdates } from "./updates";

it.each([
  ["key aggregate", true],
  ["aggregate filter map", true],
  ["aggregate table filter", true],
  ["table join", true],
  ["table key aggregate", true],
  ["table filter", false],
  ["table join key", false],
  ["join", false],
  ["aggregate join", false],
  ["aggregate explode", false],
])("after %s, records are updates: %s", (kinds, expected) => {
  expect(givesUpdates(kinds.split(" "))).toBe(expected);
});

const update = (key: string, value: string | null, start = 0) => ({ key, value, window: { start_ms: start, end_ms: start + 1 } });

it("only the last update of a key and window stays, and tombstones come last", () => {
  const records = [update("c", "1"), update("a", "1"), update("a", "5", 1), update("a", "2"), update("c", null)];

  expect(lastUpdates(records)).toEqual([update("a", "2"), update("a", "5", 1), update("c", null)]);
});

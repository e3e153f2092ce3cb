import { expect, it } from "vitest";
import { layOut, mostActive, openTest } from "./bars";
import type { WindowResult } from "./results";

const NANOS = 1_700_000_000_123_456_780n;
const at = (key: string, start: bigint, kind = "update") => ({ key, start, end: start + 10n, kind }) as WindowResult;

it("keys share an axis that ends at the newest window, whatever its timestamp", () => {
  const { rows, slots } = layOut([at("old", NANOS - 360n), at("a", NANOS - 350n), at("b", NANOS - 10n), at("a", NANOS)], 10);
  expect(Object.fromEntries(rows.map(({ key, bars }) => [key, bars.map(({ age }) => age)]))).toEqual({ a: [0, 35], b: [1] });
  expect(slots).toBe(36);
});

it("a window is open until every task that can have written it has passed its end and the grace period", () => {
  const isOpen = openTest([900, null, 15], 5);
  expect([at("a", 0n), at("a", 1n), at("a", 1n, "final")].map((result) => isOpen(result, at("a", 1n)))).toEqual([false, true, false]);
  expect([at("b", 880n), at("b", 890n)].map((result) => isOpen(result, at("b", 890n)))).toEqual([false, true]);
});

it("results that are newer than the polled stream times close the earlier windows", () => {
  const isOpen = openTest([100, 95], 0, 300);
  expect([at("a", 280n), at("a", 290n), at("a", 300n)].map((result) => isOpen(result, at("a", 300n)))).toEqual([false, false, true]);
  expect([at("rare", 200n), at("rare", 290n)].map((result) => isOpen(result, result))).toEqual([false, true]);
});

it("a busier key does not replace the keys that are shown", () => {
  const shown = Array.from("abcdefgh");
  const { rows } = layOut([...shown.map((key) => at(key, 0n)), at("z", 0n), at("z", 10n)], 10);
  const keys = (before: string[]) => mostActive(rows, undefined, before).map(({ key }) => key);
  expect(keys([])).toContain("z");
  expect(keys(shown)).toEqual(shown);
});

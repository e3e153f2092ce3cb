import { describe, expect, it } from "vitest";
import type { RecordRow } from "../api/records";
import type { Shape } from "./kinds";
import { Results, searchSelector } from "./results";
import type { ResultsSearch } from "./search";

const WINDOWS_MAX = 50;

let offset = 0;

function result(key: string, start: number, value: string | null, kind = "update"): RecordRow {
  offset += 1;
  const header = (name: string, text: string) => ({ name, value: text, isBase64: false });
  return {
    id: `0:${offset}`,
    partition: 0,
    offset,
    timestamp: 0,
    key: { kind: "text", text: key },
    value: value === null ? { kind: "null", text: "" } : { kind: "json", text: value },
    headers: [header("window.start", String(start)), header("window.end", String(start + 10)), header("window.kind", kind)],
  };
}

function results(ends: { partition: number; start: number; end: number }[] = [], shape?: Shape) {
  let show = () => {};
  const store = new Results(ends, WINDOWS_MAX, (wanted) => (show = wanted), shape);
  const view = () => {
    show();
    return store.snapshot();
  };
  return { store, view };
}

describe("results", () => {
  it("catch up when a cursor has passed the markers at the end of every partition", () => {
    const { store, view } = results([0, 1].map((partition) => ({ partition, start: 0, end: 4 })));
    store.reach("*4@1,3@1");
    expect(view().isCaughtUp).toBe(false);
    store.reach("*4@1,4@1");
    expect(view().isCaughtUp).toBe(true);
  });

  it("are the last of each key and window", () => {
    const { store, view } = results();
    store.take(result("a", 0, '{"n":1}'));
    store.take(result("a", 10, '{"n":5}'));
    store.take(result("b", 0, '{"n":7}'));
    store.take(result("a", 0, '{"n":9223372036854775807}', "final"));
    expect(view().results.map(({ key, start, value, kind, updates }) => [key, start, value, kind, updates])).toEqual([
      ["a", 0, '{"n":9223372036854775807}', "final", 2],
      ["b", 0, '{"n":7}', "update", 1],
      ["a", 10, '{"n":5}', "update", 1],
    ]);
  });

  it("show that a window began before the processor started", () => {
    const { store, view } = results();
    const first = result("a", 0, "1");
    store.take({ ...first, headers: [...first.headers, { name: "window.partial", value: "true", isBase64: false }] });
    store.take(result("a", 10, "2"));
    expect(view().results.map(({ isPartial }) => isPartial)).toEqual([true, false]);
  });

  it("skip and count records without a window", () => {
    const { store, view } = results();
    store.take({ ...result("a", 0, "1"), headers: [] });
    expect(view()).toMatchObject({ results: [], others: 1, records: 1 });
  });

  it("are caught up at the initial end offsets, or when the stream is idle", () => {
    expect(results([{ partition: 0, start: 3, end: 3 }]).view().isCaughtUp).toBe(true);
    offset = 0;
    const read = results([{ partition: 0, start: 0, end: 3 }]);
    read.store.take(result("a", 0, "1"));
    expect(read.view().isCaughtUp).toBe(false);
    read.store.take(result("a", 0, "2"));
    expect(read.view()).toMatchObject({ isCaughtUp: true, caughtUpAt: 2 });
    const idle = results([{ partition: 1, start: 0, end: 3 }]);
    idle.store.idle();
    expect(idle.view().isCaughtUp).toBe(true);
  });

  it("drop the oldest windows at the limit", () => {
    const { store, view } = results();
    for (let start = 0; start <= WINDOWS_MAX; start += 1) store.take(result("a", start, "1"));
    const { results: kept, droppedWindows } = view();
    expect([kept.length, droppedWindows, kept[0]?.start]).toEqual([WINDOWS_MAX, 1, 1]);
  });

  it.each(["window", "key", "value", "kind", "updates", "recent"] as const)(
    "stay sorted by %s as they change and are dropped",
    (sort) => {
      const { store, view } = results();
      const search = { sort, filter: "a" };
      const select = searchSelector(search);
      let seed = 1;
      const random = (bound: number) => (seed = (seed * 48_271) % 2_147_483_647) % bound;
      for (let round = 0; round < 100; round += 1) {
        for (let count = random(30); count > 0; count -= 1)
          store.take(result("aAb".charAt(random(3)), round + random(30), String(random(4))));
        const next = view();
        expect(new Set(next.results.map(({ id }) => id)).size).toBe(next.results.length);
        // A new selector sorts from scratch. A frozen page skips views.
        if (round % 10 !== 0) expect(select(next)).toEqual(searchSelector(search)(next));
      }
      expect(view().droppedWindows).toBeGreaterThan(0);
    },
  );

  it("are sorted and filtered by the query parameters", () => {
    const { store, view } = results();
    for (const [key, start] of [
      ["b", 0],
      ["a", 10],
      ["A", 0],
    ] as const)
      store.take(result(key, start, "1"));
    const keys = (search: ResultsSearch) => searchSelector(search)(view()).map(({ key }) => key);
    expect(keys({})).toEqual(["a", "A", "b"]);
    expect(keys({ sort: "window" })).toEqual(["A", "b", "a"]);
    expect(keys({ sort: "key" })).toEqual(["A", "a", "b"]);
    expect(keys({ sort: "recent", descending: "yes" })).toEqual(["b", "A", "a"]);
    expect(keys({ filter: "a", descending: "yes" })).toEqual(["A", "a"]);
  });

  it("show the latest windows first although partitions arrive one after the other", () => {
    const { store, view } = results();
    for (const partition of [0, 1]) for (const start of [0, 10, 20]) store.take({ ...result(`key ${partition}`, start, "1"), partition });
    expect(searchSelector({})(view()).map(({ start }) => start)).toEqual([20, 20, 10, 10, 0, 0]);
  });
});

it.each<[Shape, (string | null)[]]>([
  ["windows", ["2", "3", null]],
  ["sessions", ["2", "3"]],
  ["keys", ["3"]],
  ["records", ["3", null, "2", "1"]],
])("results of the shape %s replace each other and leave %j", (shape, values) => {
  const { store, view } = results([], shape);
  const select = searchSelector({});
  for (const row of [result("a", 0, "1"), result("a", 10, "2"), result("a", 0, null), result("b", 0, "3")]) {
    store.take(shape === "keys" || shape === "records" ? { ...row, headers: [] } : row);
    select(view());
  }
  expect(select(view()).map(({ value }) => value)).toEqual(values);
  expect([view().results.length, view().others]).toEqual([values.length, 0]);
});

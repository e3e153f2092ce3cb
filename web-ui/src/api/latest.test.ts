import { describe, expect, it } from "vitest";
import { cursorAt, unreadRanges } from "./cursor";
import { fetchLatest, type ReadPage } from "./latest";
import type { RecordRow } from "./records";

/** Searches a topic given as the timestamps of each partition, and compares the result with a full sort. Null is a marker. */
async function search(topic: (number | null)[][], count: number, rowsPerResponse = Number.POSITIVE_INFINITY) {
  const stored = topic.map((times, partition) =>
    times.flatMap((timestamp, offset) => (timestamp === null ? [] : { id: `${partition}:${offset}`, partition, offset, timestamp })),
  );
  const logs = topic.map((times, partition) => ({ partition, start: 0, end: times.length }));
  const cost = { requests: 0, records: 0 };
  const read: ReadPage = (cursor, limit) => {
    const ranges = unreadRanges(logs, cursor);
    const rows = ranges
      .flatMap(({ partition, start }) => stored[partition]?.filter(({ offset }) => offset >= start) ?? [])
      .slice(0, Math.min(limit, rowsPerResponse));
    const sent = new Set(rows);
    for (const range of ranges) {
      range.start = stored[range.partition]?.find((row) => row.offset >= range.start && !sent.has(row))?.offset ?? range.end;
    }
    cost.requests += 1;
    cost.records += rows.length;
    return Promise.resolve({ rows: rows as RecordRow[], next: cursorAt(ranges) });
  };
  const expected = stored.flat().sort((a, b) => a.timestamp - b.timestamp);
  expect(await fetchLatest(read, logs, count)).toEqual(expected.slice(-count));
  return cost;
}

const topicOf = (partitions: number, records: number, time: (partition: number, offset: number) => number | null) =>
  [...Array(partitions).keys()].map((partition) => [...Array(records).keys()].map((offset) => time(partition, offset)));

describe("the latest records", () => {
  it("take few requests with 1,000 partitions", async () => {
    const cost = await search(topicOf(1000, 20, (partition, offset) => offset * 1000 + partition), 50);
    expect(cost).toEqual({ requests: 5, records: 1196 });
  });

  it("are found when one partition holds all of them", async () => {
    await search(topicOf(300, 60, (partition, offset) => (partition === 177 ? 1000 : 0) + offset), 50);
  });

  it("are found when timestamps are equal", async () => {
    await search(topicOf(40, 30, () => 7), 50);
  });

  it("are found when responses are cut short", async () => {
    await search(topicOf(3, 100, (_, offset) => offset), 20, 3);
  });

  it("are found when markers take every second offset", async () => {
    await search(topicOf(2, 200, (partition, offset) => (offset % 2 === 1 ? null : partition * 1000 + offset)), 50);
  });

  it("are found before a large aborted transaction", async () => {
    await search(topicOf(2, 30_000, (partition, offset) => (offset < 60 ? offset * 2 + partition : null)), 50);
  });

  it("take no request in an empty topic", async () => {
    expect((await search([[], []], 50)).requests).toBe(0);
  });
});

it("a cursor names a partition only after a gap", () => {
  const ranges = [
    { partition: 1, start: 4, end: 9 },
    { partition: 2, start: 8, end: 9 },
    { partition: 5, start: 0, end: 9 },
  ];
  expect(cursorAt(ranges)).toBe("1:4,8,5:0");
  expect(unreadRanges(ranges, "1:4@3,8@0,5:0")).toEqual(unreadRanges(ranges, "1:4,8,5:0"));
  expect(unreadRanges(ranges, "*0,6,9")).toEqual([{ partition: 1, start: 6, end: 9 }]);
});

import { expect, test } from "vitest";
import { pageOf } from "../parts/Pager";
import { copiedShare, isDegraded, isOffline, leaderBalance, type Partition, replicaState, selectTopics, statesText } from "./replicas";
import { brokersSearch } from "./search";

const ALL = new Set([1, 2, 3]);

/** A partition on brokers 1, 2 and 3. */
function partition(leader: number | null, inSync: number[], adding: number[] = [], sizes: (number | null)[] = []): Partition {
  const replicas = [...ALL].map((broker) => ({ broker, in_sync: inSync.includes(broker), lag: 0, size_bytes: sizes[broker - 1] ?? null }));
  return { partition: 0, leader, replicas, adding, removing: [] };
}

const HEALTHY = partition(1, [1, 2, 3]);

test("each replica has one state", () => {
  const states = [1, 2, 3, 4].map((broker) => replicaState(partition(2, [1, 2]), broker, ALL));
  expect(states).toEqual(["in sync", "leading", "behind", "no replica"]);
  expect(statesText(states)).toBe("1 leading, 1 in sync, 1 behind");
  expect(statesText(["no replica"])).toBe("no replicas");
});

test("a dead broker does not lead, even if the metadata says so", () => {
  const running = new Set([2, 3]);
  expect(replicaState(HEALTHY, 1, running)).toBe("down");
  expect([isOffline(HEALTHY, running), isDegraded(HEALTHY, running)]).toEqual([true, true]);
});

test("a replica that a move adds does not degrade its partition", () => {
  expect(isDegraded(partition(1, [1, 2], [3]), ALL)).toBe(false);
  expect(isDegraded(partition(1, [1], [3]), ALL)).toBe(true);
});

test("only a running in-sync preferred replica can be elected", () => {
  const topics = [{ name: "a", partitions: [HEALTHY, partition(2, [1, 2]), partition(2, [2]), partition(null, [])] }];
  expect(leaderBalance(topics, ALL)).toEqual({ displaced: 3, electable: 1 });
  expect(leaderBalance(topics, new Set([2, 3]))).toEqual({ displaced: 3, electable: 0 });
});

test.each([
  [[100, 50, 25], 0.25],
  [[100, 120, 130], 1],
  [[0, 0, 0], 1],
  [[100, 50, null], null],
  [[null, 50, 25], null],
])("a move with the sizes %j has copied %s", (sizes, share) => {
  expect(copiedShare(partition(1, [1], [2, 3], sizes))).toBe(share);
});

test("topics are filtered, and the worst come first", () => {
  const topics = [
    { name: "__internal", partitions: [HEALTHY] },
    { name: "orders", partitions: [HEALTHY] },
    { name: "orders-behind", partitions: [HEALTHY, partition(1, [1])] },
    { name: "unled", partitions: [partition(null, [])] },
  ];
  const select = (raw: Record<string, string>) =>
    selectTopics(topics, brokersSearch(raw), ALL).map(({ name, partitions }) => `${name} ${partitions.length}`);
  expect(select({ only: "mistyped" })).toEqual(["unled 1", "orders-behind 2", "orders 1", "__internal 1"]);
  expect(select({ only: "degraded" })).toEqual(["unled 1", "orders-behind 1"]);
  expect(select({ filter: "ORD" })).toEqual(["orders-behind 2", "orders 1"]);
  expect(select({ topic: "orders", filter: "unled" })).toEqual(["orders 1"]);
});

test("a page that does not exist is replaced by the nearest", () => {
  expect(pageOf([1, 2, 3], 2, 9)).toEqual({ rows: [3], number: 2, count: 2 });
  expect(pageOf([1, 2, 3], 2, 0).rows).toEqual([1, 2]);
  expect(pageOf([], 2)).toEqual({ rows: [], number: 1, count: 1 });
});

import { expect, test } from "vitest";
import { type ClusterBalance, planText } from "./balanceText";

const EVEN: ClusterBalance = {
  mode: "heal",
  dead_after_ms: 1_800_000,
  bytes_per_second: 1000,
  down_brokers: [],
  running_moves: 0,
  running_bytes: 0,
  planned_moves: 0,
  planned_bytes: 0,
  plan: [],
  obstacles: [],
};

test("a plan promises to start by itself only in a mode that starts it", () => {
  const isPromised = (changes: Partial<ClusterBalance>) => planText({ ...EVEN, planned_moves: 2, ...changes }).includes("by itself");
  expect([isPromised({}), isPromised({ mode: "even" })]).toEqual([false, true]);
  expect([isPromised({ down_brokers: [3], mode: "off" }), isPromised({ down_brokers: [3] })]).toEqual([false, true]);
});

test("an empty plan does not call a damaged cluster even", () => {
  expect(planText(EVEN)).toBe("No move would make the cluster more even.");
  expect(planText({ ...EVEN, down_brokers: [3] })).toBe("No replica can move while broker 3 is down.");
});

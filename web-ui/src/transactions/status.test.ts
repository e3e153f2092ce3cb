import { expect, it } from "vitest";
import { faultDestination } from "./faults";
import { isBrief, type OpenTransaction, stateText, toneOf } from "./status";

it.each([
  ["coordinated", 80, true, undefined],
  ["coordinated", 5000, false, undefined],
  ["coordinated", 60_001, false, "warn"],
  ["unknown", null, false, undefined],
  ["hanging", null, false, "bad"],
])("a transaction that is %s at the age %s is brief: %s, with the tone %s", (status, age, brief, tone) => {
  const transaction = { status, age_ms: age } as OpenTransaction;
  expect([isBrief(transaction), toneOf(transaction)]).toEqual([brief, tone]);
});

it("a state that the UI does not know keeps its name", () => {
  expect(["Ongoing", "Dead"].map(stateText)).toEqual(["open", "Dead"]);
});

it("a hanging transaction leads to its partition, whatever the topic's name", () => {
  const [, options] = faultDestination("hanging_transaction", ["orders-2-10", "a-0"]) ?? [];
  expect(options).toMatchObject({ params: { topic: "orders-2" }, search: { transactions: 10 } });
  expect(faultDestination("long_transaction", ["a-0"])?.[1]).toEqual({ to: "/transactions", search: { only: "open" } });
  expect(faultDestination("offline_partitions", ["a-0"])).toBeUndefined();
});

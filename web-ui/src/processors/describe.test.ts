import { expect, it } from "vitest";
import { withDates } from "./describe";

it.each([
  ["event time 0 is 5 ms behind stream time 5", "event time 1970-01-01 00:00:00.000Z is 5 ms behind stream time 1970-01-01 00:00:00.005Z"],
  ["the event time -1 is not between 0 and 9", "the event time -1 is not between 0 and 9"],
  ["event time 9223372036854775807 is", "event time 9223372036854775807 is"],
  ["order 1700000000000 is unknown", "order 1700000000000 is unknown"],
])("only the times in %j become dates", (reason, expected) => {
  expect(withDates(reason, "utc")).toBe(expected);
});

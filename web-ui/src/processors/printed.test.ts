import { expect, it } from "vitest";
import { printedText } from "./printed";

it("shows a run of equal lines once", () => {
  const lines = ["info a", "error b", "error b", "info b", "info a"].map((line) => ({ level: line.slice(0, -2), message: line.slice(-1) }));
  expect(printedText(lines)).toBe("a\nerror: b (2 times)\nb\na");
});

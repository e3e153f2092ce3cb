import { expect, it } from "vitest";
import { nameInFile } from "./fileName";

it.each([
  ["# Sales\npipelines: # all\n\n  # note\n  per-day:\n    from: a", "per-day"],
  ['topics:\n  a: {}\npipelines:\n  "007": { from: a }', "007"],
  ['{"pipelines": {"daily": {"from": "a"}}}', "daily"],
  ["pipelines:\nfrom: a", undefined],
  ["from: a\nsteps:\n  - map:\n      pipelines:\n        count: 1", undefined],
])("the name in %j is %s", (text, name) => {
  expect(nameInFile(text)).toBe(name);
});

import { expect, test } from "vitest";
import { headline } from "./headline";

test("a group that catches up says nothing about the cluster", () => {
  const group = { code: "groups_behind", severity: "recovering" } as const;
  expect(headline([])).toBe("All is well");
  expect(headline([group])).toBe("Consumers are catching up");
  expect(headline([group, { code: "under_replicated_partitions", severity: "recovering" }])).toBe("The cluster is recovering");
  expect(headline([{ ...group, severity: "warning" }])).toBe("1 fault needs attention");
});

// The verdict at the top of the overview.
import type { Schemas } from "../api/client";
import { formatQuantity } from "../format";

export function headline(faults: Pick<Schemas["Fault"], "code" | "severity">[]): string {
  const count = faults.filter(({ severity }) => severity !== "recovering").length;
  if (count > 0) return `${formatQuantity(count, "fault needs", "faults need")} attention`;
  if (faults.length === 0) return "All is well";
  return faults.every(({ code }) => ["groups_behind", "queues_behind"].includes(code)) ? "Consumers are catching up" : "The cluster is recovering";
}

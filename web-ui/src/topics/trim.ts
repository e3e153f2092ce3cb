// Plans the deletion of a topic's oldest messages.
import type { Schemas } from "../api/client";

type Offsets = Pick<Schemas["PartitionDetail"], "partition" | "start" | "end">;

export interface TrimPlan {
  /** Every entry has an offset, so a message that is written after the preview is kept. */
  partitions: { partition: number; before: number }[];
  messages: number;
  error?: string;
}

/** An empty `offset` stands for the end of each partition. */
export function planTrim(partitions: Offsets[], offset: string): TrimPlan {
  const refuse = (error: string) => ({ partitions: [], messages: 0, error });
  if (!/^\d*$/.test(offset)) return refuse("Enter an offset in digits.");
  const plan: TrimPlan = { partitions: [], messages: 0 };
  for (const { partition, start, end } of partitions) {
    if (start === null || end === null) return refuse(`Partition ${partition} is unavailable.`);
    const before = offset === "" ? end : Number(offset);
    if (before > end) return refuse(`Partition ${partition} ends at offset ${end}.`);
    if (before <= start) continue;
    plan.partitions.push({ partition, before });
    plan.messages += before - start;
  }
  return plan;
}

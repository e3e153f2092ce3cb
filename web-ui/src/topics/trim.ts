// Plans the deletion of a topic's oldest messages.
import type { Schemas } from "../api/client";

type Offsets = Pick<Schemas["PartitionDetail"], "partition" | "start" | "end" | "last_stable_offset">;

export interface TrimPlan {
  /** Every entry has an offset, so a message that is written after the preview is kept. */
  partitions: { partition: number; before: number }[];
  /** The number of offsets. Compaction and transactions leave fewer messages. */
  messages: number;
  error?: string;
}

/** An empty `offset` stands for the end of each partition, or the start of its oldest open transaction. */
export function planTrim(partitions: Offsets[], offset: string): TrimPlan {
  const refuse = (error: string) => ({ partitions: [], messages: 0, error });
  if (!/^\d*$/.test(offset)) return refuse("Enter an offset in digits.");
  const plan: TrimPlan = { partitions: [], messages: 0 };
  for (const { partition, start, end, last_stable_offset: stable } of partitions) {
    if (start === null || end === null || stable === null) return refuse(`Partition ${partition} is unavailable.`);
    const before = offset === "" ? Math.min(stable, end) : Number(offset);
    if (before > end) return refuse(`Partition ${partition} ends at offset ${end}.`);
    if (before <= start) continue;
    // The transaction would commit without its first messages.
    if (before > stable) return refuse(`Partition ${partition} has an open transaction from offset ${stable}.`);
    plan.partitions.push({ partition, before });
    plan.messages += before - start;
  }
  return plan;
}

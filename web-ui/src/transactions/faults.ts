// The pages that show the transactions behind a fault.
import { linkOptions } from "@tanstack/react-router";

/** The label and the target of a link. Undefined for other faults. `partitions` are names such as `orders-0`. */
export function faultDestination(code: string, partitions: string[]) {
  if (code !== "hanging_transaction" && code !== "long_transaction") return undefined;
  const [, topic, partition] = /^(.+)-(\d+)$/.exec(partitions[0] ?? "") ?? [];
  if (code === "long_transaction" || topic === undefined) {
    return ["Show open transactions", linkOptions({ to: "/transactions", search: { only: "open" } })] as const;
  }
  // The list has only the transactions that a coordinator knows.
  const search = { transactions: Number(partition) };
  return ["Show transaction", linkOptions({ to: "/topics/$topic/partitions", params: { topic }, search })] as const;
}

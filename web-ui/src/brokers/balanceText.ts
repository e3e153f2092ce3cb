// The plan of moves in words.
import type { Schemas } from "../api/client";
import { formatBytes, formatQuantity, formatSpan } from "../format";

export type ClusterBalance = Schemas["ClusterBalance"];
export type PlannedMove = Schemas["PlannedMove"];

const REASONS: Record<string, string> = {
  dead_broker: "replaces a broker that is down",
  racks: "spreads over racks",
  replicas: "evens out replicas",
  leaders: "evens out leaders",
};

export function reasonText(reason: string): string {
  return REASONS[reason] ?? reason;
}

export function planText(balance: ClusterBalance): string {
  const { running_moves: running, planned_moves: planned, down_brokers: down } = balance;
  const sentences = [];
  if (running > 0) {
    sentences.push(`${formatQuantity(running, "move is", "moves are")} under way, with ${formatBytes(balance.running_bytes)} left to copy.`);
  }
  if (planned > 0) {
    const goal = down.length > 0 ? `replace ${brokers(down)}` : "make the cluster even";
    const moves = formatQuantity(planned, running > 0 ? "more move" : "move");
    sentences.push(`${moves} would ${goal}, and copy ${formatBytes(balance.planned_bytes)}.`, startText(balance));
  }
  if (sentences.length > 0) return sentences.join(" ");

  if (down.length > 0) return `No replica can move while ${brokers(down)} ${down.length === 1 ? "is" : "are"} down.`;
  return balance.obstacles.length > 0 ? "The cluster is uneven." : "No move would make the cluster more even.";
}

function startText({ mode, down_brokers: down, dead_after_ms: deadAfter }: ClusterBalance): string {
  if (down.length === 0) return mode === "even" ? "The cluster does this by itself." : "";
  if (mode === "off") return "Healing is off, so run millstream cluster drain for a broker that is lost.";
  return `The cluster does this by itself once a broker has been down for ${formatSpan(deadAfter)}.`;
}

function brokers(ids: number[]): string {
  return `${ids.length === 1 ? "broker" : "brokers"} ${ids.join(", ")}`;
}

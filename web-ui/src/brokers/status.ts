// Summarizes the nodes of a cluster status.
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";

export type ClusterStatus = Schemas["ClusterStatus"];
export type ClusterNode = Schemas["NodeStatus"];
export type BrokerNode = ClusterNode & { broker: Schemas["BrokerStatus"] };

/** Up to this many brokers get a column each. More get a row each. */
export const BROKER_COLUMNS_MAX = 6;
/** A disk that is this full gets a warning mark. */
export const DISK_HIGH_SHARE = 0.9;

const POLL_MS_MIN = 2000;
const POLL_MS_MAX = 30_000;
const POLL_MS_PER_REPLICA = 0.5;

/** Each status request makes every broker list its replicas, so a large cluster is polled less often. */
export function pollIntervalMs(nodes: ClusterNode[]): number {
  const replicas = nodes.reduce((sum, { broker }) => sum + (broker?.replicas ?? 0), 0);
  return Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, replicas * POLL_MS_PER_REPLICA));
}

export function isBroker(node: ClusterNode): node is BrokerNode {
  return node.broker !== null;
}

export function isRunning(node: ClusterNode): boolean {
  return node.state === "running";
}

export function rolesText(node: ClusterNode, quorum: ClusterStatus["quorum"]): string {
  const { id, roles } = node;
  // Only the node itself and the quorum know whether it is a controller.
  if (quorum === null && !isRunning(node) && !roles.includes("controller")) return "broker, possibly controller";
  return roles.map((role) => (role === "controller" && id === quorum?.leader ? "active controller" : role)).join(", ");
}

/** The number of running brokers, and the worst condition. */
export function headline({ nodes, quorum, faults }: ClusterStatus): string {
  const brokers = nodes.filter(isBroker);
  const running = brokers.filter(isRunning).length;
  const share = running === brokers.length ? "" : `${formatCount(running)} of `;
  const count = `${share}${formatQuantity(brokers.length, "broker")} ${running === 1 ? "is" : "are"} running.`;
  if (quorum === null) return `${count} No active controller answers.`;
  const critical = faults.filter(({ severity }) => severity === "critical");
  if (critical.some(({ code }) => code !== "hanging_transaction")) return `${count} Some requests fail.`;
  if (critical.length > 0) return `${count} A hanging transaction blocks readers.`;
  if (faults.length > 0) return `${count} ${formatQuantity(faults.length, "warning needs", "warnings need")} attention.`;
  return brokers.length === 1 ? `${count} It holds the only replica of each partition.` : `${count} The cluster is healthy.`;
}

export function electionText(elections: Schemas["LeaderElection"][]): string {
  if (elections.length === 0) return "No election was needed.";
  const errors = elections.flatMap(({ kafka_error }) => kafka_error ?? []);
  const elected = `Elected ${formatQuantity(elections.length - errors.length, "preferred leader")}.`;
  if (errors.length === 0) return elected;
  return `${elected} ${formatQuantity(errors.length, "election")} failed: ${[...new Set(errors)].join(", ")}.`;
}

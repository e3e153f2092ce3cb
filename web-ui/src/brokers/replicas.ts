// Classifies partitions and their replicas.
import type { Schemas } from "../api/client";
import { formatCount } from "../format";
import type { BrokersSearch } from "./search";

export type Topic = Schemas["TopicReplicas"];
export type Partition = Schemas["PartitionReplicas"];
/** The ids of the running brokers. */
export type Running = ReadonlySet<number>;

export const REPLICA_STATES = ["leading", "in sync", "copying", "behind", "down"] as const;
export type ReplicaState = (typeof REPLICA_STATES)[number] | "no replica";

export function replicaState(partition: Partition, broker: number, running: Running): ReplicaState {
  const replica = partition.replicas.find((candidate) => candidate.broker === broker);
  if (replica === undefined) return "no replica";
  // Without a quorum, the metadata keeps listing a dead broker as leader and as in sync.
  if (!running.has(broker)) return "down";
  if (partition.leader === broker) return "leading";
  if (replica.in_sync) return "in sync";
  return partition.adding.includes(broker) ? "copying" : "behind";
}

/** For example `2 leading, 4 in sync`. */
export function statesText(states: ReplicaState[]): string {
  const counts = REPLICA_STATES.flatMap((state) => {
    const count = states.filter((other) => other === state).length;
    return count === 0 ? [] : `${formatCount(count)} ${state}`;
  });
  return counts.join(", ") || "no replicas";
}

export function isOffline({ leader }: Partition, running: Running): boolean {
  return leader === null || !running.has(leader);
}

export function isDegraded(partition: Partition, running: Running): boolean {
  const isFaulty = (state: ReplicaState) => state === "behind" || state === "down";
  return partition.leader === null || partition.replicas.some(({ broker }) => isFaulty(replicaState(partition, broker, running)));
}

export function isMoving({ adding, removing }: Partition): boolean {
  return adding.length + removing.length > 0;
}

/** Counts the partitions that their preferred replica does not lead, and those among them that it could lead now. */
export function leaderBalance(topics: Topic[], running: Running): { displaced: number; electable: number } {
  const balance = { displaced: 0, electable: 0 };
  for (const { leader, replicas } of topics.flatMap(({ partitions }) => partitions)) {
    const [preferred] = replicas;
    if (preferred === undefined || preferred.broker === leader) continue;
    balance.displaced += 1;
    if (preferred.in_sync && running.has(preferred.broker)) balance.electable += 1;
  }
  return balance;
}

/** The share of the leader's bytes that the slowest new replica has. Null if a size is unknown. */
export function copiedShare({ leader, replicas, adding }: Partition): number | null {
  const total = replicas.find(({ broker }) => broker === leader)?.size_bytes ?? null;
  if (total === null) return null;
  let share = 1;
  for (const { broker, in_sync, size_bytes } of replicas) {
    if (in_sync || !adding.includes(broker)) continue;
    if (size_bytes === null) return null;
    if (total > 0) share = Math.min(share, size_bytes / total);
  }
  return share;
}

/** The topics and partitions that match the search. Offline topics come first, then degraded ones; `__` names last. */
export function selectTopics(topics: Topic[], { filter = "", topic, only }: BrokersSearch, running: Running): Topic[] {
  const ranked = topics.flatMap(({ name, partitions: all }) => {
    if (topic === undefined ? !name.toLowerCase().includes(filter.toLowerCase()) : name !== topic) return [];
    const degraded = all.filter((partition) => isDegraded(partition, running));
    const partitions = only === "degraded" ? degraded : all;
    const severity = Number(degraded.length > 0) + Number(degraded.some((partition) => isOffline(partition, running)));
    return partitions.length === 0 ? [] : { name, partitions, severity, internal: Number(name.startsWith("__")) };
  });
  return ranked.sort((a, b) => b.severity - a.severity || a.internal - b.internal);
}

export interface PartitionRow {
  topic: string;
  partition: Partition;
}

export function partitionRows(topics: Topic[]): PartitionRow[] {
  return topics.flatMap(({ name, partitions }) => partitions.map((partition) => ({ topic: name, partition })));
}

// The state, load and disks of each broker.
import type { ReactNode } from "react";
import type { Schemas } from "../api/client";
import { formatBytes, formatCount, formatQuantity } from "../time";
import { BrokerColumns } from "./BrokerColumns";
import { Level, Marked, NodeState } from "./Marks";
import { Rows } from "./Rows";
import { BROKER_COLUMNS_MAX, type BrokerNode, type ClusterStatus, isRunning, rolesText } from "./status";

const DISK_HIGH_SHARE = 0.9;
const UNKNOWN = <span className="quiet">unknown</span>;

const FACTS: [name: string, show: (node: BrokerNode, status: ClusterStatus) => ReactNode][] = [
  ["State", (node) => <NodeState node={node} />],
  ["Roles", (node, { quorum }) => rolesText(node, quorum)],
  ["Disk", disks],
  ["Log size", ({ broker }) => (broker.size_bytes === null ? UNKNOWN : formatBytes(broker.size_bytes))],
  ["Leads", leaders],
  ["Replicas in sync", inSync],
  ["Rack", ({ rack }) => rack ?? "–"],
  ["Address", ({ address }) => <span className="mono">{address}</span>],
];

export function BrokerTable({ brokers, status }: { brokers: BrokerNode[]; status: ClusterStatus }) {
  const facts = FACTS.filter(([name]) => name !== "Rack" || brokers.some(({ rack }) => rack !== null));
  if (brokers.length > BROKER_COLUMNS_MAX) {
    return (
      <Rows label="Brokers" headers={["Broker", ...facts.map(([name]) => name)]}>
        {brokers.map((node) => (
          <tr key={node.id}>
            <th scope="row">{node.id}</th>
            {facts.map(([name, show]) => (
              <td key={name}>{show(node, status)}</td>
            ))}
          </tr>
        ))}
      </Rows>
    );
  }
  return (
    <BrokerColumns label="Brokers" brokers={brokers}>
      {facts.map(([name, show]) => (
        <tr key={name}>
          <th scope="row">{name}</th>
          {brokers.map((node) => (
            <td key={node.id}>{show(node, status)}</td>
          ))}
        </tr>
      ))}
    </BrokerColumns>
  );
}

/** Directories can share a file system, so their sizes are not added up. */
function disks({ broker: { directories } }: BrokerNode) {
  if (directories.length === 0) return UNKNOWN;
  return directories.map((directory) => (
    <div key={directory.path} title={directory.path}>
      {directories.length > 1 && <div className="mono quiet">{directory.path}</div>}
      {diskUsage(directory)}
    </div>
  ));
}

function diskUsage({ offline, total_bytes: total, usable_bytes: usable }: Schemas["DirectoryStatus"]) {
  if (offline) return <Marked tone="bad">offline</Marked>;
  if (total === null || total === 0 || usable === null) return UNKNOWN;
  const share = 1 - usable / total;
  const isHigh = share >= DISK_HIGH_SHARE;
  const text = (
    <>
      {Math.floor(share * 100)}% of <span className="nowrap">{formatBytes(total)},</span>{" "}
      <span className="nowrap">{formatBytes(usable)} free</span>
    </>
  );
  return (
    <>
      {isHigh ? <Marked tone="warn">{text}</Marked> : text}
      <Level share={share} isHigh={isHigh} />
    </>
  );
}

function leaders(node: BrokerNode) {
  const { broker } = node;
  const text = formatQuantity(broker.leaders, "partition");
  if (!isRunning(node) && broker.leaders > 0) return <Marked tone="bad">{text} offline</Marked>;
  return broker.leaders === broker.preferred_leaders ? text : `${text}, ${formatCount(broker.preferred_leaders)} when balanced`;
}

function inSync(node: BrokerNode, { faults }: ClusterStatus) {
  const { replicas, out_of_sync_replicas: behind, lag } = node.broker;
  if (replicas === 0) return "no replicas";
  if (!isRunning(node)) return <Marked tone="bad">{formatQuantity(replicas, "replica")} down</Marked>;
  if (behind === 0) return `all ${formatCount(replicas)}`;
  const share = `${formatCount(replicas - behind)} of ${formatCount(replicas)}`;
  const text = lag === null || lag === 0 ? share : `${share}, ${formatQuantity(lag, "message")} behind`;
  // Replicas that a move adds are expected to be behind, and cause no fault.
  const isFault = faults.some(({ nodes, partition_count }) => partition_count > 0 && nodes.includes(node.id));
  return isFault ? <Marked tone="warn">{text}</Marked> : text;
}

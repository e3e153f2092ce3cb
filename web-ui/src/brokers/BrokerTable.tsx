// The state, load and disks of each broker.
import type { Schemas } from "../api/client";
import { formatAgo, formatBytes, formatCount, formatQuantity, formatRate } from "../format";
import { Marked } from "../parts/Mark";
import { Level } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { BrokerColumns } from "./BrokerColumns";
import { NodeState } from "./Marks";
import type { Overview } from "./queries";
import { BROKER_COLUMNS_MAX, type BrokerNode, type ClusterStatus, DISK_HIGH_SHARE, isRunning, rolesText } from "./status";

const NAME: Column<BrokerNode> = { header: "Name", className: "nowrap", cell: ({ id }) => <b>Broker {id}</b> };
const UNKNOWN = <span className="quiet">unknown</span>;

interface BrokerTableProps {
  brokers: BrokerNode[];
  status: ClusterStatus;
  overview: Overview | undefined;
}

export function BrokerTable(properties: BrokerTableProps) {
  const { brokers } = properties;
  const facts = factsOf(properties);
  if (brokers.length > BROKER_COLUMNS_MAX) {
    return <Rows label="Brokers" columns={[NAME, ...facts]} rows={brokers} rowKey={({ id }) => id} />;
  }
  return (
    <BrokerColumns label="Brokers" brokers={brokers}>
      {facts.map(({ header, cell }) => (
        <tr key={header}>
          <th scope="row">{header}</th>
          {brokers.map((node) => (
            <td key={node.id}>{cell(node)}</td>
          ))}
        </tr>
      ))}
    </BrokerColumns>
  );
}

function factsOf({ brokers, status, overview }: BrokerTableProps): Column<BrokerNode>[] {
  const statsOf = (node: BrokerNode) => (isRunning(node) ? overview?.brokers.find(({ id }) => id === node.id) : undefined);
  const facts: Column<BrokerNode>[] = [
    { header: "State", cell: (node) => <NodeState node={node} /> },
    { header: "Roles", className: "wide", cell: (node) => rolesText(node, status.quorum) },
    { header: "Disk", className: "full", cell: disks },
    { header: "Log size", className: "wide", cell: ({ broker }) => formatBytes(broker.size_bytes) },
    { header: "Leads", className: "under", before: "leads", cell: leaders },
    { header: "Replicas in sync", className: "under", before: "in sync:", cell: (node) => inSync(node, status) },
    { header: "Messages per second", className: "extra", cell: (node) => rates(statsOf(node)) },
    { header: "Started", className: "extra", cell: (node) => formatAgo(statsOf(node)?.started_at ?? null, overview?.sampled_at ?? 0) },
    { header: "Rack", className: "wide", cell: ({ rack }) => rack ?? "–" },
    { header: "Address", className: "wide wrap", cell: ({ address }) => <span className="mono">{address}</span> },
  ];
  return facts.filter(({ header }) => header !== "Rack" || brokers.some(({ rack }) => rack !== null));
}

function rates(stats: Schemas["BrokerStats"] | undefined): string {
  return stats === undefined || stats.rate_in === null ? "–" : `${formatRate(stats.rate_in)} in, ${formatRate(stats.rate_out)} out`;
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

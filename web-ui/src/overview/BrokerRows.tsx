// The load and the disks of each broker.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import type { Schemas } from "../api/client";
import { clusterQuery, type Overview } from "../brokers/queries";
import { DISK_HIGH_SHARE } from "../brokers/status";
import { formatBytes, formatCount, formatQuantity, formatRate, formatSpan } from "../format";
import { Section } from "../parts/Head";
import { Marked } from "../parts/Mark";
import { Level } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";

type Broker = Schemas["BrokerStats"];
type Disk = Schemas["DiskStats"];

export function BrokerRows({ overview }: { overview: Overview }) {
  const version = useQuery(clusterQuery).data?.version;
  const columns: Column<Broker>[] = [
    { header: "Name", cell: name },
    { header: "State", cell: state },
    { header: "Leaders", className: "num wide", cell: ({ leaders }) => formatCount(leaders) },
    { header: "In/s", className: "num wide", cell: ({ rate_in }) => formatRate(rate_in) },
    { header: "Out/s", className: "num wide", cell: ({ rate_out }) => formatRate(rate_out) },
    { header: "Disk", className: "full w20", cell: perDisk(level) },
    { header: "Used", className: "under nowrap", cell: perDisk(usage) },
    { header: "Forecast", className: "under last nowrap", cell: perDisk((disk) => forecast(disk, overview.sampled_at)) },
  ];
  return (
    <Section title="Brokers" summary={replication(overview)}>
      <Rows label="Brokers" columns={columns} rows={overview.brokers} rowKey={({ id }) => id} marks={({ id }) => ({ "data-broker": id })} />
      <p className="footnote">
        Cluster <span className="mono">{overview.cluster_id}</span>
        {version !== undefined && `, Millstream ${version}`}
      </p>
    </Section>
  );
}

function replication({ partitions, under_replicated_partitions: under, offline_partitions: offline }: Overview) {
  if (under + offline === 0) return partitions > 0 && `${formatQuantity(partitions, "partition")}, none offline or under-replicated.`;
  return (
    <Link to="/brokers" search={{ only: "degraded", view: "list" }} hash="partitions" className={offline > 0 ? "bad" : "warn"}>
      {formatQuantity(under, "partition")} under-replicated, {formatCount(offline)} offline
    </Link>
  );
}

function name({ id, address }: Broker) {
  return (
    <Link to="/brokers" className="name" title={address}>
      Broker {id}
    </Link>
  );
}

function state(broker: Broker) {
  const isUp = broker.state === "running" || broker.state === "catching_up";
  return (
    <span data-node={broker.id} data-node-state={isUp ? "running" : broker.state}>
      {broker.state === "running" ? "running" : <Marked tone={isUp ? "mend" : "bad"}>{broker.state.replace("_", " ")}</Marked>}
      {broker.controller && ", active controller"}
    </span>
  );
}

/** Directories can share a file system, so each gets a line and nothing is added up. */
function perDisk(show: (disk: Disk) => ReactNode) {
  return ({ disks }: Broker) =>
    disks.map((disk) => (
      <div key={disk.path} title={disk.path}>
        {show(disk)}
      </div>
    ));
}

function level({ used_bytes: used, total_bytes: total }: Disk) {
  if (used === null || total === null) return "–";
  return <Level share={used / total} isHigh={used / total >= DISK_HIGH_SHARE} />;
}

function usage({ offline, used_bytes, total_bytes }: Disk) {
  return offline ? <Marked tone="bad">offline</Marked> : `${formatBytes(used_bytes)} of ${formatBytes(total_bytes)}`;
}

function forecast({ full_at, growth_bytes_per_hour }: Disk, now: number) {
  if (full_at !== null) return `full in about ${formatSpan(Math.max(0, full_at - now))}`;
  return <span className="quiet">{growth_bytes_per_hour === null ? "no forecast yet" : "lasts over a year"}</span>;
}

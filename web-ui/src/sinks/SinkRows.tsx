// The table of sinks, with those that need attention first.
import { formatCount } from "../format";
import { TopicLink } from "../parts/Links";
import { type Column, Rows } from "../parts/Rows";
import { STATES } from "../processors/describe";
import { StateBadge } from "../processors/StateBadge";
import type { ListedSink } from "./requests";
import { SinkLink } from "./SinkLink";

const COLUMNS: Column<ListedSink>[] = [
  { header: "Name", cell: ({ name }) => <SinkLink sink={name} className="name" /> },
  { header: "State", cell: ({ state }) => <StateBadge state={state} /> },
  { header: "Input", className: "wide", cell: ({ from }) => <TopicLink topic={from} /> },
  { header: "Connection", className: "wide wrap", cell: ({ connection }) => connection },
  { header: "Lag", className: "num under", before: "Lag", cell: ({ lag }) => formatCount(lag) },
  { header: "Delivered", className: "num under", before: "Delivered", cell: ({ delivered }) => formatCount(delivered) },
  { header: "Rejected", className: "num under", before: "Rejected", cell: ({ rejected }) => formatCount(rejected) },
];

export function SinkRows({ sinks }: { sinks: ListedSink[] }) {
  return (
    <Rows
      label="Sinks"
      columns={COLUMNS}
      rows={sinks.toSorted((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state))}
      rowKey={({ name }) => name}
      marks={({ name, lag }) => ({ "data-sink": name, "data-lag": lag ?? undefined })}
    />
  );
}

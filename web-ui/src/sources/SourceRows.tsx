// The table of sources, with those that have failed first.
import { formatCount } from "../format";
import { TopicLink } from "../parts/Links";
import { type Column, Rows } from "../parts/Rows";
import { STATES } from "../processors/describe";
import { StateBadge } from "../processors/StateBadge";
import { type Source, stateOf } from "./queries";
import { SourceLink } from "./SourceLink";

const COLUMNS: Column<Source>[] = [
  { header: "Name", cell: ({ name }) => <SourceLink source={name} className="name" /> },
  { header: "State", cell: (source) => <StateBadge state={stateOf(source)} /> },
  { header: "Path", className: "wide wrap", cell: ({ path }) => <code>{path}</code> },
  { header: "Topic", className: "wide", cell: ({ to }) => <TopicLink topic={to} /> },
  { header: "Stored", className: "num under", before: "Stored", cell: ({ requests }) => formatCount(requests.stored) },
  { header: "Rejected", className: "num under", before: "Rejected", cell: ({ requests }) => formatCount(requests.rejected) },
  { header: "Unverified", className: "num under", before: "Unverified", cell: ({ requests }) => formatCount(requests.unverified) },
];

export function SourceRows({ sources }: { sources: Source[] }) {
  return (
    <Rows
      label="Sources"
      columns={COLUMNS}
      rows={sources.toSorted((a, b) => STATES.indexOf(stateOf(a)) - STATES.indexOf(stateOf(b)))}
      rowKey={({ name }) => name}
      marks={({ name }) => ({ "data-source": name })}
    />
  );
}

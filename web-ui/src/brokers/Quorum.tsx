// The controller quorum: its voters, and the nodes that follow it without a vote.
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import { Marked } from "../parts/Mark";
import { type Column, Rows } from "../parts/Rows";
import type { ClusterStatus } from "./status";

type QuorumStatus = Schemas["QuorumStatus"];

export function Quorum({ quorum }: { quorum: ClusterStatus["quorum"] }) {
  const summary = quorum === null ? "The voters are unknown until an active controller answers." : quorumText(quorum);
  return (
    <Section title="Controller quorum" summary={summary}>
      {quorum !== null && quorum.voters.length > 1 && (
        <Rows
          label="Voters"
          columns={voterColumns(quorum)}
          rows={quorum.voters}
          rowKey={({ id, directory_id }) => `${id} ${directory_id}`}
          marks={({ id }) => ({ "data-voter": id })}
        />
      )}
      {quorum !== null && quorum.observers.length > 0 && (
        <p className="footnote">
          Observers, without a vote: {quorum.observers.map(({ id, lagging }) => (lagging ? `${id} (lagging)` : id)).join(", ")}
        </p>
      )}
    </Section>
  );
}

function quorumText({ leader, epoch, voters }: QuorumStatus): string {
  const active = `Node ${leader} is the active controller in epoch ${epoch}.`;
  if (voters.length === 1) return `${active} It is the only voter.`;
  return `${active} The quorum needs ${Math.floor(voters.length / 2) + 1} of its ${voters.length} voters.`;
}

function voterColumns({ leader }: QuorumStatus): Column<Schemas["QuorumMember"]>[] {
  const role = (id: number) => (id === leader ? "active" : "follower");
  return [
    { header: "Voter", className: "w20", cell: ({ id }) => <b>Node {id}</b> },
    { header: "State", cell: ({ id, lagging }) => (lagging ? <Marked tone="warn">lagging</Marked> : role(id)) },
    { header: "Lag", className: "under", before: "lag", cell: ({ lag }) => (lag === null ? "unknown" : formatQuantity(lag, "record")) },
    {
      header: "Last fetch",
      className: "under last",
      before: "last fetch",
      cell: ({ id, since_fetch_ms: since }) => (id === leader || since === null ? "–" : `${formatCount(since / 1000)} s ago`),
    },
    { header: "Address", className: "mono wide", cell: ({ address }) => address ?? "–" },
  ];
}

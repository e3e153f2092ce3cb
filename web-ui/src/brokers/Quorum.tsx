// The controller quorum: its voters, and the nodes that follow it without a vote.
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../time";
import styles from "./Brokers.module.css";
import { Marked } from "./Marks";
import { Rows } from "./Rows";
import type { ClusterStatus } from "./status";

type QuorumStatus = Schemas["QuorumStatus"];

export function Quorum({ quorum }: { quorum: ClusterStatus["quorum"] }) {
  return (
    <>
      <div className={styles.head}>
        <h2>Controller quorum</h2>
        <p>{quorum === null ? "The voters are unknown until an active controller answers." : quorumText(quorum)}</p>
      </div>
      {quorum !== null && quorum.voters.length > 1 && (
        <Rows label="Voters" headers={["Voter", "State", "Lag", "Last fetch", "Address"]}>
          {quorum.voters.map((voter) => (
            <Voter key={`${voter.id} ${voter.directory_id}`} voter={voter} isActive={voter.id === quorum.leader} />
          ))}
        </Rows>
      )}
      {quorum !== null && quorum.observers.length > 0 && (
        <p className="quiet">
          Observers, without a vote: {quorum.observers.map(({ id, lagging }) => (lagging ? `${id} (lagging)` : id)).join(", ")}
        </p>
      )}
    </>
  );
}

function quorumText({ leader, epoch, voters }: QuorumStatus): string {
  const active = `Node ${leader} is the active controller in epoch ${epoch}.`;
  if (voters.length === 1) return `${active} It is the only voter.`;
  return `${active} The quorum needs ${Math.floor(voters.length / 2) + 1} of its ${voters.length} voters.`;
}

function Voter({ voter, isActive }: { voter: Schemas["QuorumMember"]; isActive: boolean }) {
  const role = isActive ? "active" : "follower";
  return (
    <tr data-voter={voter.id}>
      <th scope="row">{voter.id}</th>
      <td>{voter.lagging ? <Marked tone="warn">lagging</Marked> : role}</td>
      <td>{voter.lag === null ? "unknown" : formatQuantity(voter.lag, "record")}</td>
      <td>{isActive || voter.since_fetch_ms === null ? "–" : `${formatCount(voter.since_fetch_ms / 1000)} s ago`}</td>
      <td className="mono">{voter.address ?? "–"}</td>
    </tr>
  );
}

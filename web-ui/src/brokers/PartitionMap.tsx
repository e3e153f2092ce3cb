// A row for each topic, a column for each broker and a square for each partition.
import { Link } from "@tanstack/react-router";
import { formatCount } from "../format";
import { Marked } from "../parts/Mark";
import { pageOf, Pager } from "../parts/Pager";
import { BrokerColumns } from "./BrokerColumns";
import { Cell } from "./Marks";
import { isOffline, type Partition, REPLICA_STATES, replicaState, type Running, statesText, type Topic } from "./replicas";
import type { BrokerNode } from "./status";

const TOPICS_PER_PAGE = 25;
/** A topic with more partitions shows counts. */
const SQUARES_MAX = 64;

interface PartitionMapProps {
  topics: Topic[];
  brokers: BrokerNode[];
  running: Running;
  pageNumber: number | undefined;
  onPage: (number: number) => void;
}

export function PartitionMap({ topics, brokers, running, pageNumber, onPage }: PartitionMapProps) {
  const page = pageOf(topics, TOPICS_PER_PAGE, pageNumber);
  return (
    <>
      <ul className="legend" aria-label="Legend">
        {[...REPLICA_STATES, "no replica" as const].map((state) => (
          <li key={state}>
            <Cell state={state} /> {state}
          </li>
        ))}
      </ul>
      <BrokerColumns label="Partitions" brokers={brokers}>
        {page.rows.map(({ name, partitions }) => {
          const offline = partitions.filter((partition) => isOffline(partition, running)).length;
          return (
            <tr key={name} data-topic={name}>
              <th scope="row">
                <Link from="/brokers" to="." search={(before) => ({ ...before, topic: name, page: undefined })} hash="partitions" className="name">
                  {name}
                </Link>{" "}
                {offline > 0 && <Marked tone="bad">{formatCount(offline)} offline</Marked>}
              </th>
              {brokers.map(({ id }) => (
                <td key={id}>
                  <Squares partitions={partitions} broker={id} running={running} />
                </td>
              ))}
            </tr>
          );
        })}
      </BrokerColumns>
      <Pager page={page} onPage={onPage} />
    </>
  );
}

function Squares({ partitions, broker, running }: { partitions: Partition[]; broker: number; running: Running }) {
  const states = partitions.map((partition) => replicaState(partition, broker, running));
  const text = statesText(states);
  if (partitions.length > SQUARES_MAX) {
    if (states.includes("down")) return <Marked tone="bad">{text}</Marked>;
    return states.includes("behind") ? <Marked tone="warn">{text}</Marked> : text;
  }
  return (
    <span className="cells" role="img" aria-label={text}>
      {states.map((state, index) => {
        const number = partitions[index]?.partition;
        return <Cell key={number} state={state} title={`Partition ${number}: ${state}`} />;
      })}
    </span>
  );
}

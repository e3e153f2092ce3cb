// A row for each partition, with the state and lag of its replicas.
import { Link } from "@tanstack/react-router";
import { formatBytes, formatCount } from "../time";
import styles from "./Brokers.module.css";
import { Cell, Marked } from "./Marks";
import { pageOf, Pager } from "../parts/Pager";
import { isOffline, type Partition, partitionRows, replicaState, type Running, type Topic } from "./replicas";
import { Rows } from "./Rows";

const PARTITIONS_PER_PAGE = 50;

interface PartitionListProps {
  topics: Topic[];
  running: Running;
  pageNumber: number | undefined;
  onPage: (number: number) => void;
}

export function PartitionList({ topics, running, pageNumber, onPage }: PartitionListProps) {
  const page = pageOf(partitionRows(topics), PARTITIONS_PER_PAGE, pageNumber);
  return (
    <>
      <Rows label="Partitions" headers={["Partition", "Replicas", "Size"]}>
        {page.rows.map(({ topic, partition }) => (
          <tr key={`${topic} ${partition.partition}`}>
            <PartitionName topic={topic} partition={partition} />
            <td>
              <Replicas partition={partition} running={running} />
            </td>
            <td>{sizeText(partition)}</td>
          </tr>
        ))}
      </Rows>
      <Pager page={page} onPage={onPage} />
      <p className="quiet">Replicas are listed by broker, the preferred leader first. Lag counts committed messages.</p>
    </>
  );
}

export function PartitionName({ topic, partition }: { topic: string; partition: Partition }) {
  return (
    <th scope="row" className={styles.name}>
      <Link to="/topics/$topic/partitions" params={{ topic }}>
        {topic}-{partition.partition}
      </Link>
    </th>
  );
}

function Replicas({ partition, running }: { partition: Partition; running: Running }) {
  return (
    <ul className={styles.replicas}>
      {partition.replicas.map(({ broker, lag }) => {
        const state = replicaState(partition, broker, running);
        return (
          <li key={broker}>
            <Cell state={state} /> {broker}: {state}
            {lag !== null && lag > 0 && `, lag ${formatCount(lag)}`}
          </li>
        );
      })}
      {isOffline(partition, running) && (
        <li>
          <Marked tone="bad">offline</Marked>
        </li>
      )}
    </ul>
  );
}

function sizeText({ leader, replicas }: Partition): string {
  const size = replicas.find(({ broker }) => broker === leader)?.size_bytes ?? null;
  return size === null ? "–" : formatBytes(size);
}

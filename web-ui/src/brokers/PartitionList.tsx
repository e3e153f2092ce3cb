// A row for each partition, with the state and lag of its replicas.
import { Link } from "@tanstack/react-router";
import { formatBytes, formatCount } from "../format";
import { Marked } from "../parts/Mark";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { Cell } from "./Marks";
import { isOffline, type Partition, type PartitionRow, partitionRows, replicaState, type Running, type Topic } from "./replicas";

const PARTITIONS_PER_PAGE = 50;

interface PartitionListProps {
  topics: Topic[];
  running: Running;
  pageNumber: number | undefined;
  onPage: (number: number) => void;
}

export function PartitionList({ topics, running, pageNumber, onPage }: PartitionListProps) {
  const page = pageOf(partitionRows(topics), PARTITIONS_PER_PAGE, pageNumber);
  const columns: Column<PartitionRow>[] = [
    { header: "Partition", className: "w20", cell: partitionLink },
    { header: "Replicas", className: "full", cell: ({ partition }) => <Replicas partition={partition} running={running} /> },
    { header: "Size", className: "num", cell: ({ partition }) => sizeText(partition) },
  ];
  return (
    <>
      <Rows label="Partitions" columns={columns} rows={page.rows} rowKey={partitionName} />
      <Pager page={page} onPage={onPage} />
      <p className="footnote">Replicas are listed by broker, the preferred leader first. Lag counts committed messages.</p>
    </>
  );
}

export function partitionName({ topic, partition }: PartitionRow): string {
  return `${topic}-${partition.partition}`;
}

export function partitionLink(row: PartitionRow) {
  return (
    <Link to="/topics/$topic/partitions" params={{ topic: row.topic }} className="name">
      {partitionName(row)}
    </Link>
  );
}

function Replicas({ partition, running }: { partition: Partition; running: Running }) {
  return (
    <ul className="replicas">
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

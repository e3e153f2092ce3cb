// The partitions that are moving between brokers.
import { getRouteApi } from "@tanstack/react-router";
import { formatQuantity } from "../format";
import { Section } from "../parts/Head";
import { pageOf, Pager } from "../parts/Pager";
import { Level } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { partitionLink, partitionName } from "./PartitionList";
import { useIsWorker } from "./queries";
import { copiedShare, isMoving, type Partition, type PartitionRow, partitionRows, type Topic } from "./replicas";

const MOVES_PER_PAGE = 10;

const COLUMNS: Column<PartitionRow>[] = [
  { header: "Partition", className: "w20", cell: partitionLink },
  { header: "Copied", className: "w30 full", cell: ({ partition }) => progress(partition) },
  { header: "Adding brokers", className: "under", before: "adding", cell: ({ partition }) => partition.adding.join(", ") || "–" },
  { header: "Removing brokers", className: "under", before: "removing", cell: ({ partition }) => partition.removing.join(", ") || "–" },
];

const route = getRouteApi("/brokers");

export function Reassignments({ topics }: { topics: Topic[] }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const isWorker = useIsWorker();
  const moving = partitionRows(topics).filter(({ partition }) => isMoving(partition));
  if (moving.length === 0) return null;
  const page = pageOf(moving, MOVES_PER_PAGE, search.moves);
  const summary = (
    <>
      {formatQuantity(moving.length, "partition is", "partitions are")} moving.
      {!isWorker && (
        <>
          {" "}
          To cancel, run <code>millstream cluster moves --cancel</code>.
        </>
      )}
    </>
  );
  return (
    <Section title="Reassignments" summary={summary}>
      <Rows label="Reassignments" columns={COLUMNS} rows={page.rows} rowKey={partitionName} />
      <Pager page={page} onPage={(moves) => void navigate({ search: { ...search, moves }, resetScroll: false })} />
    </Section>
  );
}

function progress(partition: Partition) {
  const share = copiedShare(partition);
  if (share === null) return <span className="quiet">unknown</span>;
  return (
    <>
      {Math.floor(share * 100)}%
      <Level share={share} />
    </>
  );
}

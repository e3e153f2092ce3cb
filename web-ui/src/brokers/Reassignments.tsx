// The partitions that are moving between brokers.
import { getRouteApi } from "@tanstack/react-router";
import { formatQuantity } from "../time";
import styles from "./Brokers.module.css";
import { Level } from "./Marks";
import { pageOf, Pager } from "../parts/Pager";
import { PartitionName } from "./PartitionList";
import { copiedShare, isMoving, type Partition, partitionRows, type Topic } from "./replicas";
import { Rows } from "./Rows";

const MOVES_PER_PAGE = 10;

const route = getRouteApi("/brokers");

export function Reassignments({ topics }: { topics: Topic[] }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const moving = partitionRows(topics).filter(({ partition }) => isMoving(partition));
  if (moving.length === 0) return null;
  const page = pageOf(moving, MOVES_PER_PAGE, search.moves);
  return (
    <>
      <div className={styles.head}>
        <h2>Reassignments</h2>
        <p>
          {formatQuantity(moving.length, "partition is", "partitions are")} moving. To cancel, run{" "}
          <code>millstream cluster moves --cancel</code>.
        </p>
      </div>
      <Rows label="Reassignments" headers={["Partition", "Copied", "Adding brokers", "Removing brokers"]}>
        {page.rows.map(({ topic, partition }) => (
          <tr key={`${topic} ${partition.partition}`}>
            <PartitionName topic={topic} partition={partition} />
            <td>{progress(partition)}</td>
            <td>{partition.adding.join(", ") || "–"}</td>
            <td>{partition.removing.join(", ") || "–"}</td>
          </tr>
        ))}
      </Rows>
      <Pager page={page} onPage={(moves) => void navigate({ search: { ...search, moves }, resetScroll: false })} />
    </>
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

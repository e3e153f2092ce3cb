// The brokers page. One request supplies all its sections.
import { useQuery } from "@tanstack/react-query";
import { Loading } from "../parts/Notice";
import styles from "./Brokers.module.css";
import { BrokerTable } from "./BrokerTable";
import { Faults } from "./Faults";
import { LeaderBalance } from "./LeaderBalance";
import { Partitions } from "./Partitions";
import { clusterStatusQuery } from "./queries";
import { Quorum } from "./Quorum";
import { Reassignments } from "./Reassignments";
import { type ClusterStatus, headline, isBroker, isRunning } from "./status";
import { StatusProblem } from "./StatusProblem";

export function BrokersPage() {
  const status = useQuery(clusterStatusQuery({ partitions: true }));
  return (
    <>
      <div className={styles.head}>
        <h1>Brokers</h1>
        <p role="status">{status.isSuccess && headline(status.data)}</p>
      </div>
      <StatusProblem query={status} />
      {status.isPending && <Loading what="the cluster status" />}
      {status.data !== undefined && <Sections status={status.data} />}
    </>
  );
}

function Sections({ status }: { status: ClusterStatus }) {
  const brokers = status.nodes.filter(isBroker);
  const running = new Set(brokers.filter(isRunning).map(({ id }) => id));
  const topics = status.topics ?? [];
  return (
    <>
      <Faults faults={status.faults} />
      <BrokerTable brokers={brokers} status={status} />
      {brokers.length > 1 && <LeaderBalance topics={topics} running={running} hasQuorum={status.quorum !== null} />}
      <Quorum quorum={status.quorum} />
      <Reassignments topics={topics} />
      <Partitions topics={topics} brokers={brokers} running={running} />
    </>
  );
}

// The brokers page. The cluster status supplies most of its sections; the overview adds rates and forecasts.
import { useQuery } from "@tanstack/react-query";
import { isForbidden } from "../api/problem";
import { PageHead } from "../parts/Head";
import { Note, QueryState } from "../parts/Notice";
import { Backups } from "./Backups";
import { Balance } from "./Balance";
import { BrokerTable } from "./BrokerTable";
import { Faults } from "./Faults";
import { LeaderBalance } from "./LeaderBalance";
import { Memory } from "./Memory";
import { Partitions } from "./Partitions";
import { clusterStatusQuery, type Overview, overviewQuery, useIsWorker } from "./queries";
import { Quorum } from "./Quorum";
import { Reassignments } from "./Reassignments";
import { type ClusterStatus, headline, isBroker, isRunning } from "./status";

export function BrokersPage() {
  const status = useQuery(clusterStatusQuery);
  const stats = useQuery(overviewQuery);
  const overview = stats.isSuccess ? stats.data : undefined;
  return (
    <>
      <PageHead title="Brokers" summary={<span role="status">{status.isSuccess && headline(status.data)}</span>} />
      <QueryState query={status} what="the cluster status" />
      {status.isError && !isForbidden(status.error) && (
        <Note>This page keeps trying. If this node is down, open the UI of another broker.</Note>
      )}
      {status.data !== undefined && <Sections status={status.data} overview={overview} />}
    </>
  );
}

function Sections({ status, overview }: { status: ClusterStatus; overview: Overview | undefined }) {
  const brokers = status.nodes.filter(isBroker);
  const running = new Set(brokers.filter(isRunning).map(({ id }) => id));
  const topics = status.topics ?? [];
  const isWorker = useIsWorker();
  const reported = status.faults.map(({ detail }) => detail);
  return (
    <>
      <Faults faults={status.faults} forecasts={overview?.faults.filter(({ code }) => code === "disk_filling") ?? []} />
      <BrokerTable brokers={brokers} status={status} overview={overview} />
      {brokers.length > 1 && !isWorker && <LeaderBalance topics={topics} running={running} hasQuorum={status.quorum !== null} />}
      <Quorum quorum={status.quorum} />
      <Memory />
      {brokers.length > 1 && !isWorker && status.quorum !== null && <Balance reported={reported} />}
      <Reassignments topics={topics} />
      {!isWorker && <Backups reported={reported} />}
      <Partitions topics={topics} brokers={brokers} running={running} />
    </>
  );
}

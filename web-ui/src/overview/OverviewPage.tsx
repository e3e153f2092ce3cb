// The cluster overview: faults, recent warnings, throughput, pipelines and brokers.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { getRouteApi, Link, Navigate } from "@tanstack/react-router";
import { CLUSTER, useRight } from "../access/identity";
import { api, responseBody } from "../api/client";
import { type Overview, overviewQuery } from "../brokers/queries";
import { formatQuantity } from "../format";
import { FileImport } from "../import/FileImport";
import { formatClock } from "../parts/geometry";
import { PageHead, Section } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { Throughput } from "../parts/Throughput";
import { Todo } from "../parts/Todo";
import { useZone } from "../parts/zone";
import { FirstTopic } from "../topics/FirstTopic";
import { useProcessorsFor } from "./attention";
import { BrokerRows } from "./BrokerRows";
import { FaultAction } from "./FaultAction";
import { headline } from "./headline";
import { Pipelines } from "./Pipelines";
import { Warnings } from "./Warnings";

const route = getRouteApi("/");

export function OverviewPage() {
  return useRight("Describe", CLUSTER) ? <ClusterOverview /> : <Navigate to="/topics" replace />;
}

function ClusterOverview() {
  const query = useQuery(overviewQuery);
  const overview = query.data;
  const processors = useProcessorsFor(overview?.faults ?? []);
  const faults = (overview?.faults ?? []).map((fault) => ({
    code: fault.code,
    severity: fault.severity,
    title: fault.title,
    text: `${fault.detail} ${fault.remedy}`,
    action: <FaultAction fault={fault} processors={processors} />,
  }));
  const hasWarnings = overview !== undefined && overview.warnings.length > 0;
  return (
    <>
      <div className={hasWarnings && faults.length > 0 ? "split" : undefined}>
        <div>
          {/* An old answer must not keep saying that all is well. */}
          <PageHead
            title={query.isSuccess ? headline(query.data.faults) : "Overview"}
            documentTitle={["Overview"]}
            summary={overview !== undefined && inventory(overview)}
          />
          <QueryState query={query} what="the overview">
            <Link to="/brokers" className="button">
              Show brokers
            </Link>
          </QueryState>
          <Todo items={faults} />
        </div>
        {hasWarnings && faults.length > 0 && <Warnings overview={overview} />}
      </div>
      {overview?.topics === 0 && (
        <Section title="No topics yet">
          <FirstTopic />
        </Section>
      )}
      {overview !== undefined && overview.topics > 0 && <ClusterThroughput overview={overview} />}
      {overview !== undefined && overview.topics > 0 && <Pipelines />}
      {overview !== undefined && <BrokerRows overview={overview} />}
      {hasWarnings && faults.length === 0 && <Warnings overview={overview} />}
      <FileImport />
    </>
  );
}

function inventory({ topics, groups, processors }: Overview): string {
  const counts = [formatQuantity(topics, "topic"), formatQuantity(groups, "group"), formatQuantity(processors, "processor")];
  return `${counts.join(", ")}.`;
}

function ClusterThroughput({ overview }: { overview: Overview }) {
  const { range } = route.useSearch();
  const navigate = route.useNavigate();
  const [zone] = useZone();
  const history = useQuery({
    queryKey: ["cluster", "history", range],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/stats/history", { params: { query: { range } }, signal })),
    placeholderData: keepPreviousData,
    refetchInterval: 5000,
  });
  const start = history.data?.events.toSorted((a, b) => b.time - a.time)[0];
  const event = start && {
    time: start.time,
    label: `Broker ${start.subject.name} started ${formatClock(start.time, zone, overview.sampled_at)}`,
  };
  return (
    <Throughput
      now={overview}
      history={history.data}
      event={event}
      range={range}
      onRange={(chosen) => void navigate({ search: (before) => ({ ...before, range: chosen }), replace: true, resetScroll: false })}
    >
      <QueryState query={history} what="the history" />
    </Throughput>
  );
}

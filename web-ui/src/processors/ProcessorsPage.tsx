// The processors as a list or a graph, and the uploaded modules.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { formatCount, formatRate, formatSpan } from "../format";
import { Choice, Find } from "../parts/Controls";
import { PageHead } from "../parts/Head";
import { NameList, TopicLink } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Empty, Note, QueryState } from "../parts/Notice";
import { Spark } from "../parts/Quantities";
import type { Column } from "../parts/Rows";
import { withCode } from "../parts/Todo";
import { PartRows } from "../pipelines/PartRows";
import { DeployForm } from "./DeployForm";
import { guaranteeText, STATES, statesText } from "./describe";
import { isDeployable } from "./kinds";
import { ModuleDialog } from "./ModuleDialog";
import { Modules } from "./Modules";
import { modulesQuery, type ProcessorStats, processorStatsQuery } from "./queries";
import { Reason } from "./Reason";
import type { ProcessorsSearch } from "./search";
import { StateBadge } from "./StateBadge";
import { Topology } from "./Topology";

const route = getRouteApi("/processors");

const VIEWS = [
  [undefined, "List"],
  ["topology", "Topology"],
] as const;

export function ProcessorsPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(processorStatsQuery);
  const { data } = query;
  const modules = useQuery(modulesQuery).data?.modules;
  const deploying = modules?.filter(isDeployable).find(({ sha256 }) => search.deploy === "new" || search.deploy === sha256);
  const isDeploying = deploying !== undefined || (search.deploy === "new" && modules !== undefined);
  const opened = modules?.find(({ sha256 }) => sha256 === search.module);
  const change = (part: ProcessorsSearch) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace: true, resetScroll: false });
  return (
    <>
      <PageHead title="Processors" summary={data && statesText(data.processors.map(({ status }) => status.state), "processors")}>
        {data?.processors.length !== 0 && (
          <>
            <Choice label="View" value={search.view} options={VIEWS} onChange={(view) => change({ view })} />
            <Find label="Filter by name" value={search.filter} onChange={(filter) => change({ filter })} />
          </>
        )}
        <Needs right="Alter" on={ofTopic()}>
          <button type="button" className="button" onClick={() => change({ deploy: "new" })}>
            Deploy a processor
          </button>
        </Needs>
      </PageHead>
      <LowerLevel />
      <QueryState query={query} what="processors" />
      {data !== undefined && (
        <ProcessorList list={data} search={search} onClear={() => change({ filter: undefined })} />
      )}
      <Modules />
      {isDeploying && <DeployForm module={deploying} onClose={() => change({ deploy: undefined })} />}
      {opened !== undefined && <ModuleDialog module={opened} onClose={() => change({ module: undefined })} />}
    </>
  );
}

function LowerLevel() {
  const start = (
    <Needs right="Alter" on={ofTopic()}>
      <Link to="/pipelines/-/new" className="button primary">
        Create a pipeline
      </Link>
    </Needs>
  );

  return <Note action={start}>Processors are the lower level: a pipeline runs as one or more of them. Start with a pipeline, whose steps can be scripts and modules.</Note>;
}

interface ProcessorListProps {
  list: Omit<Schemas["ProcessorStatsList"], "processors"> & { processors: ProcessorStats[] };
  search: ProcessorsSearch;
  onClear: () => void;
}

function ProcessorList({ list, search: { filter = "", view }, onClear }: ProcessorListProps) {
  if (list.processors.length === 0) return null;
  const found = list.processors.filter(({ processor }) => processor.name.toLowerCase().includes(filter.toLowerCase()));
  if (found.length === 0) return <Empty onClear={onClear}>No processors match.</Empty>;
  if (view === "topology") return <Topology processors={list.processors} wanted={found} />;
  return (
    <PartRows
      label="Processors"
      noun="processor"
      pipelineOf={({ processor }) => processor.pipeline}
      isUrgent={({ status }) => filter !== "" || status.faults.length > 0}
      columns={columnsOf(list.spark_axis)}
      rows={found.sort((a, b) => STATES.indexOf(a.status.state) - STATES.indexOf(b.status.state))}
      rowKey={({ processor }) => processor.name}
      marks={({ processor }) => ({ "data-processor": processor.name })}
      below={explanationOf}
    />
  );
}

function columnsOf(axis: Schemas["TimeAxis"]): Column<ProcessorStats>[] {
  return [
    { header: "Name", cell: nameCell },
    { header: "State", cell: ({ status }) => <StateBadge state={status.state} /> },
    { header: "Kind", className: "wide extra", cell: ({ processor }) => processor.kind },
    { header: "Guarantee", className: "under", cell: ({ processor }) => guaranteeText(processor) },
    { header: "Input", className: "wide", cell: inputCell },
    { header: "Output", className: "wide extra", cell: ({ processor }) => <TopicLink topic={processor.output} /> },
    {
      header: `Input, last ${formatSpan(axis.points * axis.step_ms)}`,
      className: "wide extra w15",
      cell: ({ spark }) => <Spark values={spark} />,
    },
    { header: "Records/s", className: "num under", unit: "records/s", cell: (row) => formatRate(row.rate_in) },
    { header: "Results/s", className: "num wide extra", cell: (row) => formatRate(row.rate_out) },
    { header: "Lag", className: "num wide", cell: ({ lag }) => formatCount(lag) },
    { header: "Rejected, 24 h", className: "num under", unit: "rejected", cell: rejectedCell },
    { header: "Late, 24 h", className: "num under", unit: "late", cell: (row) => formatCount(row.late_day) },
  ];
}

function nameCell({ processor: { name } }: ProcessorStats) {
  return (
    <Link className="name" to="/processors/$processor" params={{ processor: name }}>
      {name}
    </Link>
  );
}

function inputCell({ processor: { input, join } }: ProcessorStats) {
  return <NameList names={[...new Set([input, join?.with ?? input])]}>{(topic) => <TopicLink topic={topic} />}</NameList>;
}

function rejectedCell({ status, rejected_day: rejected }: ProcessorStats) {
  return <span className={status.state === "rejecting" ? "bad" : undefined}>{formatCount(rejected)}</span>;
}

function explanationOf({ processor, status }: ProcessorStats) {
  const [worst] = status.faults;
  if (worst === undefined) {
    return status.warnings.length === 0 ? null : <Marked tone="warn">{status.warnings.map(({ title }) => `${title}.`).join(" ")}</Marked>;
  }
  if (status.state === "running" || status.state === "paused") return <Marked tone="warn">{status.faults.map(({ title }) => `${title}.`).join(" ")}</Marked>;
  return (
    <span className="wrap">
      {worst.title}. <Reason text={worst.detail} /> {withCode(worst.remedy)}{" "}
      {status.state === "rejecting" && processor.shadow_of === undefined && !processor.pipeline && (
        <Link to="/processors/$processor" params={{ processor: processor.name }} search={{ edit: "yes" }}>
          Edit the processor
        </Link>
      )}
    </span>
  );
}

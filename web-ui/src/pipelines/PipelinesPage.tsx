// The list of pipelines.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { serverUrl } from "../api/client";
import { formatCount, formatPipelineLag } from "../format";
import { Find } from "../parts/Controls";
import { shellWord, Starts } from "../parts/Copy";
import { PageHead } from "../parts/Head";
import { PipelineLink, TopicLink } from "../parts/Links";
import { Empty, QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { guaranteeText, STATES, statesText } from "../processors/describe";
import { StateBadge } from "../processors/StateBadge";
import { type ListedPipeline, pipelinesQuery } from "./requests";

const route = getRouteApi("/pipelines");

const COLUMNS: Column<ListedPipeline>[] = [
  { header: "Name", cell: ({ name }) => <PipelineLink pipeline={name} className="name" /> },
  { header: "State", cell: ({ state }) => <StateBadge state={state} /> },
  { header: "Guarantee", className: "under", cell: guaranteeText },
  { header: "Input", className: "wide", cell: ({ from }) => <TopicLink topic={from} /> },
  { header: "Output", className: "wide", cell: ({ to }) => <TopicLink topic={to} /> },
  { header: "Steps", className: "num wide", cell: ({ steps }) => formatCount(steps) },
  { header: "Lag", className: "num under", before: "Lag", cell: formatPipelineLag },
];

export function PipelinesPage() {
  const { filter } = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(pipelinesQuery);
  const pipelines = query.data?.pipelines;
  const setFilter = (text: string | undefined) =>
    void navigate({ search: (before) => ({ ...before, filter: text }), replace: true, resetScroll: false });
  return (
    <>
      <PageHead title="Pipelines" summary={pipelines && statesText(pipelines.map(({ state }) => state), "pipelines")}>
        {pipelines?.length !== 0 && <Find label="Filter by name" value={filter} onChange={setFilter} />}
        <Needs right="Alter" on={ofTopic()}>
          <Link to="/pipelines/-/new" className="button primary">
            Create a pipeline
          </Link>
        </Needs>
      </PageHead>
      <QueryState query={query} what="pipelines" />
      {pipelines !== undefined && <PipelineList pipelines={pipelines} filter={filter} onClear={() => setFilter(undefined)} />}
    </>
  );
}

function PipelineList({ pipelines, filter = "", onClear }: { pipelines: ListedPipeline[]; filter?: string; onClear: () => void }) {
  if (pipelines.length === 0) return <FirstPipeline />;
  const found = pipelines.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  if (found.length === 0) return <Empty onClear={onClear}>No pipelines match.</Empty>;
  return (
    <Rows
      label="Pipelines"
      columns={COLUMNS}
      rows={found.sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state))}
      rowKey={({ name }) => name}
      marks={({ name, lag }) => ({ "data-pipeline": name, "data-lag": lag ?? undefined })}
    />
  );
}

function FirstPipeline() {
  const write = {
    title: "Write a pipeline",
    text: "A pipeline filters, counts or enriches a topic in a few lines of YAML. The editor shows your records after each step.",
    action: (
      <Link to="/pipelines/-/new" className="button">
        Start from a recipe
      </Link>
    ),
  };
  const apply = {
    title: "Apply a file",
    text: "One file can hold several pipelines and their topics.",
    command: `millstream apply pipelines.yaml --http ${shellWord(serverUrl("/").replace(/\/$/, ""))}`,
  };
  return <Starts starts={[write, apply]} />;
}

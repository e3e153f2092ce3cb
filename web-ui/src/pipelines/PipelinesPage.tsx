// The lists of pipelines, sources and sinks.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { serverUrl } from "../api/client";
import { Find } from "../parts/Controls";
import { shellWord, Starts } from "../parts/Copy";
import { PageHead, Section } from "../parts/Head";
import { Empty, QueryState } from "../parts/Notice";
import { statesText } from "../processors/describe";
import { sinksQuery } from "../sinks/queries";
import type { ListedSink } from "../sinks/requests";
import { SinkRows } from "../sinks/SinkRows";
import { type Source, sourcesQuery, stateOf } from "../sources/queries";
import { SourceRows } from "../sources/SourceRows";
import { PipelineRows } from "./PipelineRows";
import { pipelinesQuery } from "./queries";
import type { ListedPipeline } from "./requests";

const route = getRouteApi("/pipelines");

export function PipelinesPage() {
  const { filter } = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(pipelinesQuery);
  const pipelines = query.data?.pipelines;
  const sourcesRequest = useQuery(sourcesQuery);
  const sources = sourcesRequest.data?.sources ?? [];
  const sinksRequest = useQuery(sinksQuery);
  const sinks = sinksRequest.data?.sinks ?? [];
  const setFilter = (text: string | undefined) =>
    void navigate({ search: (before) => ({ ...before, filter: text }), replace: true, resetScroll: false });
  return (
    <>
      <PageHead title="Pipelines" summary={pipelines && statesText(pipelines.map(({ state }) => state), "pipelines")}>
        {(pipelines?.length !== 0 || sources.length + sinks.length > 0) && <Find label="Filter by name" value={filter} onChange={setFilter} />}
        <Needs right="Alter" on={ofTopic()}>
          <Link to="/pipelines/-/new" className="button primary">
            Create a pipeline
          </Link>
        </Needs>
      </PageHead>
      <QueryState query={query} what="pipelines" />
      {pipelines !== undefined && <PipelineList pipelines={pipelines} filter={filter} onClear={() => setFilter(undefined)} />}
      {query.isSuccess && sourcesRequest.errorUpdateCount > 0 && <QueryState query={sourcesRequest} what="sources" />}
      {sources.length > 0 && <SourceList sources={sources} filter={filter} />}
      {query.isSuccess && sinksRequest.errorUpdateCount > 0 && <QueryState query={sinksRequest} what="sinks" />}
      {sinks.length > 0 && <SinkList sinks={sinks} filter={filter} />}
    </>
  );
}

function PipelineList({ pipelines, filter = "", onClear }: { pipelines: ListedPipeline[]; filter?: string; onClear: () => void }) {
  if (pipelines.length === 0) return <FirstPipeline />;
  const found = pipelines.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  if (found.length === 0) return <Empty onClear={onClear}>No pipelines match.</Empty>;
  return <PipelineRows pipelines={found} />;
}

function SourceList({ sources, filter = "" }: { sources: Source[]; filter?: string }) {
  const found = sources.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  return (
    <Section title="Sources" summary={statesText(sources.map(stateOf), "sources")}>
      {found.length === 0 ? <Empty>No sources match.</Empty> : <SourceRows sources={found} />}
    </Section>
  );
}

function SinkList({ sinks, filter = "" }: { sinks: ListedSink[]; filter?: string }) {
  const found = sinks.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  return (
    <Section title="Sinks" summary={statesText(sinks.map(({ state }) => state), "sinks")}>
      {found.length === 0 ? <Empty>No sinks match.</Empty> : <SinkRows sinks={found} />}
    </Section>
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

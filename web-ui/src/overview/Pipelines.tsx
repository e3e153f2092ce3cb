// The pipelines on the overview.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { formatCount } from "../format";
import { Section } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { PipelineRows } from "../pipelines/PipelineRows";
import { pipelinesQuery } from "../pipelines/queries";
import { statesText } from "../processors/describe";

const ROWS_MAX = 8;

export function Pipelines() {
  const query = useQuery(pipelinesQuery);
  const pipelines = query.data?.pipelines ?? [];
  if (pipelines.length === 0) return query.isSuccess && <NoPipelines />;

  const states = pipelines.map(({ state }) => state);
  const more = pipelines.length > ROWS_MAX && (
    <Link to="/pipelines" className="button">
      Show all {formatCount(pipelines.length)}
    </Link>
  );

  return (
    <Section title="Pipelines" summary={statesText(states, "pipelines")} actions={more}>
      <QueryState query={query} what="pipelines" />
      <PipelineRows pipelines={pipelines} rowsMax={ROWS_MAX} />
    </Section>
  );
}

function NoPipelines() {
  const start = (
    <Link to="/pipelines/-/new" className="button">
      Create a pipeline
    </Link>
  );

  return <Section title="No pipelines yet" summary="A pipeline filters, counts or joins topics." actions={start} />;
}

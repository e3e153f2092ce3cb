// The Status tab of a pipeline: its steps, latest results and processors.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { formatPipelineLag, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Note } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { StateBadge } from "../processors/StateBadge";
import { PipelineResults } from "./PipelineResults";
import { type Stage, statusQuery } from "./requests";
import { Steps } from "./Steps";

const route = getRouteApi("/pipelines/$pipeline/");

const COLUMNS: Column<Stage>[] = [
  {
    header: "Name",
    cell: ({ name }) => (
      <Link className="name" to="/processors/$processor" params={{ processor: name }}>
        {name}
      </Link>
    ),
  },
  { header: "State", cell: (stage) => <StateBadge state={stage.state === "running" && stage.restoring_tasks > 0 ? "restoring" : stage.state} /> },
  { header: "Input", className: "wide", cell: ({ input }) => <TopicLink topic={input} /> },
  { header: "Lag", className: "num under", before: "Lag", cell: formatPipelineLag },
  {
    header: "Dead letters",
    headerContent: null,
    className: "num under last",
    cell: ({ name }) => (
      <Link to="/processors/$processor/dead-letters" params={{ processor: name }}>
        Dead letters
      </Link>
    ),
  },
];

export function PipelineStatusPage() {
  const { data: status, dataUpdatedAt } = useQuery(statusQuery(route.useParams().pipeline));
  if (status === undefined) return null;

  const restoring = status.processors.reduce((sum, stage) => sum + stage.restoring_tasks, 0);
  return (
    <>
      {restoring > 0 && (
        <Note>Results wait for {formatQuantity(restoring, "task")} to finish reading state or lookup tables.</Note>
      )}
      <div className="split even">
        <Section title="Steps">
          <Steps status={status} at={dataUpdatedAt} />
        </Section>
        <PipelineResults status={status} />
      </div>
      <Section title="Processors" summary="They run the steps. Each has its own tasks, state, dead letters and logs.">
        <Rows
          label="Processors of the pipeline"
          columns={COLUMNS}
          rows={status.processors}
          rowKey={({ name }) => name}
          marks={({ name }) => ({ "data-processor": name })}
        />
      </Section>
    </>
  );
}

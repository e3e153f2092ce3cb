// The table of pipelines, with those that need attention first.
import { formatCount, formatPipelineLag } from "../format";
import { NameList, PipelineLink, TopicLink } from "../parts/Links";
import { type Column, Rows } from "../parts/Rows";
import { guaranteeText, STATES } from "../processors/describe";
import { StateBadge } from "../processors/StateBadge";
import type { ListedPipeline } from "./requests";

const COLUMNS: Column<ListedPipeline>[] = [
  { header: "Name", cell: ({ name }) => <PipelineLink pipeline={name} className="name" /> },
  { header: "State", cell: ({ state }) => <StateBadge state={state} /> },
  { header: "Guarantee", className: "under", cell: guaranteeText },
  { header: "Input", className: "wide", cell: inputsCell },
  { header: "Output", className: "wide", cell: ({ to }) => <TopicLink topic={to} /> },
  { header: "Steps", className: "num wide", cell: ({ steps }) => formatCount(steps) },
  { header: "Lag", className: "num under", before: "Lag", cell: formatPipelineLag },
];

function inputsCell({ from, inputs = [from] }: ListedPipeline) {
  return <NameList names={inputs}>{(topic) => <TopicLink topic={topic} />}</NameList>;
}

export function PipelineRows({ pipelines, rowsMax }: { pipelines: ListedPipeline[]; rowsMax?: number }) {
  return (
    <Rows
      label="Pipelines"
      columns={COLUMNS}
      rows={pipelines.toSorted((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state)).slice(0, rowsMax)}
      rowKey={({ name }) => name}
      marks={({ name, lag }) => ({ "data-pipeline": name, "data-lag": lag ?? undefined })}
    />
  );
}

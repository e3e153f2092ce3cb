// The latest results of a pipeline. Results of windows, and the rows of a table, also get a chart.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useMemo } from "react";
import { exportUrl } from "../api/search";
import { formatCount, formatQuantity } from "../format";
import { Find } from "../parts/Controls";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Empty, Loading, Note, QueryState } from "../parts/Notice";
import { StreamBadge } from "../parts/StreamBadge";
import { Lines } from "../processors/Chart";
import { plottableFields } from "../processors/fields";
import { FieldSelect } from "../processors/FieldSelect";
import { type Followed, FollowedResults } from "../processors/FollowedResults";
import { fitsWindow, hasWindows, type Shape, shapeOf, stepOf } from "../processors/kinds";
import { type Processor, processorQuery } from "../processors/queries";
import { searchSelector, type WindowResult } from "../processors/results";
import { topSeriesOf } from "../processors/series";
import { useRegistry } from "../schemas/queries";
import { CloseWindowsButton } from "./CloseWindows";
import { outputShape, shapingProcessor } from "./flow";
import { LargestKeys } from "./LargestKeys";
import type { Status } from "./requests";
import { ListItems, ResultRows } from "./ResultRows";
import type { PipelineSearch } from "./search";

const route = getRouteApi("/pipelines/$pipeline/");

/** A window or a key can have many updates, so a chart reads more records than it keeps. */
const CHART_LIMITS = { windowsMax: 50_000, backlogMax: 50_000 };
const WHOLE_CHART_LIMITS = { windowsMax: 400_000 };
const LIST_LIMITS = { windowsMax: 1000, backlogMax: 1000 };
const ROWS_MAX = 8;
/** The number of results in which the chart looks for numeric fields. */
const FIELD_SAMPLES = 100;

export function PipelineResults({ status }: { status: Status }) {
  const processor = shapingProcessor(status.steps, status.processors);
  return (
    <Section title="Latest results">
      {processor === undefined ? <Empty>No processor of the pipeline runs.</Empty> : <Output status={status} processor={processor} />}
    </Section>
  );
}

function Output({ status, processor }: { status: Status; processor: string }) {
  const { to, steps } = status;
  const query = useQuery(processorQuery(processor));
  const { data: last } = query;
  const shape = last && outputShape(steps, shapeOf(last));
  const { read } = route.useSearch();
  const chartLimits = read === "all" ? WHOLE_CHART_LIMITS : CHART_LIMITS;
  return (
    <>
      <QueryState query={query} what="the results" />
      {last !== undefined && shape !== undefined && (
        <FollowedResults key={`${to} ${shape} ${read}`} topic={to} shape={shape} {...(shape === "records" ? LIST_LIMITS : chartLimits)}>
          {(followed) => <LiveResults {...followed} status={status} last={last} shape={shape} />}
        </FollowedResults>
      )}
    </>
  );
}

interface LiveResultsProps extends Followed {
  status: Status;
  /** The processor that tells the windows of the results. */
  last: Processor;
  shape: Shape;
}

function LiveResults({ view, state, isPartial, status, last, shape }: LiveResultsProps) {
  const isWindowed = hasWindows(shape);
  const isTable = shape === "keys";
  const { filter, field: wanted, read } = route.useSearch();
  const navigate = route.useNavigate();
  const change = (part: PipelineSearch) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace: true, resetScroll: false });
  const select = useMemo(() => searchSelector({ filter }), [filter]);
  const found = select(view);
  const charted = useMemo(() => (isWindowed ? found.filter((result) => fitsWindow(last, result)) : []), [found, last, isWindowed]);
  const others = view.others > 0 && `Not shown: ${formatQuantity(view.others, "record")} without a window. `;

  const isCut = isPartial || view.droppedWindows > 0;
  const readAll = read === undefined && (
    <button type="button" className="button" onClick={() => change({ read: "all" })}>
      Read all results
    </button>
  );
  const cutNote = shape !== "records" && isCut && (
    <Note action={readAll}>{isTable ? "Keys without a recent change are left out." : "Older results are left out."}</Note>
  );

  if (view.results.length === 0) {
    if (!view.isCaughtUp) return <Loading what="the results" />;
    if (view.records > view.others) return cutNote || <Empty>Tombstones have deleted all results.</Empty>;
    return <Empty>No results yet. {others || reasonOf(status, last)}</Empty>;
  }

  const misfits = isWindowed ? found.length - charted.length : 0;
  const fields = plottableFields((isTable ? found : charted).slice(0, FIELD_SAMPLES));
  const field = fields.find((candidate) => candidate === wanted) ?? fields[0];

  return (
    <div data-results={view.isCaughtUp ? "caught-up" : "reading"} data-windows={found.length} data-records={view.records}>
      <div className="controls">
        <FieldSelect fields={fields} value={field} onChange={(chosen) => change({ field: chosen })} />
        <Find label="Filter by key" value={filter} onChange={(text) => change({ filter: text })} />
        {state.phase !== "open" && <StreamBadge state={state} />}
      </div>
      {awaitsRepeatedWindows(status) && (
        <Note tone="warn" action={<CloseWindowsButton />}>
          Windows that have not closed since the replay still show the results of the earlier run.
        </Note>
      )}
      {cutNote}
      {field !== undefined && isTable && <LargestKeys results={found} field={field} />}
      {field !== undefined && isWindowed && <KeysChart results={charted} field={field} spansGaps={stepOf(last) === undefined} />}
      {misfits > 0 && <p className="footnote">Not plotted: {formatQuantity(misfits, "result")} with another window size.</p>}
      {found.length === 0 ? (
        <Empty onClear={() => change({ filter: undefined })}>No keys match in the latest results.</Empty>
      ) : (
        <ResultRows results={found.slice(0, ROWS_MAX)} shape={shape} />
      )}
      {shape !== "records" && <ListItems results={found} />}
      <p className="footnote">
        {!view.isCaughtUp && "Still reading. "}
        {shape === "records" && isCut && "Older results are left out. "}
        {isTable && `${formatQuantity(found.length, "key has", "keys have")} a current value. `}
        {others}
        All results are in <TopicLink topic={status.to} />. <CsvLink topic={status.to} shape={shape} />
      </p>
    </div>
  );
}

/** The newest windows are at the top, so after a fix of the code its old results would be the first that its author sees. */
function awaitsRepeatedWindows({ warnings, steps }: Status): boolean {
  return warnings.some(({ code }) => code === "repeated_output") && steps.some(({ kind, waiting }) => kind === "aggregate" && waiting);
}

function CsvLink({ topic, shape }: { topic: string; shape: Shape }) {
  const { format } = useRegistry();
  const url = exportUrl(
    { topic, format, order: "oldest" },
    { format: "csv", values: true, with: hasWindows(shape) ? "key,window" : "key,time", latest: shape !== "records" || undefined },
  );

  return (
    <a href={url} download>
      Download as CSV
    </a>
  );
}

function KeysChart({ results, field, spansGaps }: { results: WindowResult[]; field: string; spansGaps: boolean }) {
  const series = useMemo(() => topSeriesOf(results, field), [results, field]);
  const { keys, keyCount } = series;
  if (keys.length === 0) return null;
  return (
    <figure className="result-chart">
      <Lines field={field} labels={keys.map((key) => key || "(empty)")} series={series} isWindowed spansGaps={spansGaps} />
      {keyCount > keys.length && (
        <figcaption className="footnote">
          The {keys.length} of {formatCount(keyCount)} keys with the largest totals. Filter by key to see others.
        </figcaption>
      )}
    </figure>
  );
}

function reasonOf({ state, from, inputs = [from], steps }: Status, { emit }: Processor): string {
  if (state !== "running") return `The pipeline's state is “${state.replace("_", " ")}”.`;
  if ((steps[0]?.received ?? 0) === 0) return `No record of ${inputs.join(" or ")} has reached a step.`;
  if (steps.some(({ delayed }) => delayed?.records)) return "A delayed record appears at its due time.";
  if (steps.some(({ kind, waiting }) => kind === "sort" && waiting)) return "A sorted record appears when its grace period has passed.";
  return `${emit === "final" ? "A result appears when its window closes. " : ""}The steps show where the records are.`;
}

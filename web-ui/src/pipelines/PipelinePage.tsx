// The heading, actions, faults and tabs of a pipeline.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link, Outlet, useMatches } from "@tanstack/react-router";
import { ofPipeline } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatPipelineLag } from "../format";
import { PageHead } from "../parts/Head";
import { ProblemNotice, QueryState } from "../parts/Notice";
import { guaranteeText } from "../processors/describe";
import { FaultNotes } from "../processors/FaultNotes";
import { StateBadge } from "../processors/StateBadge";
import "../styles/pipelines.css";
import { CloseWindowsButton, CloseWindowsScope } from "./CloseWindows";
import { control, type Status, statusQuery } from "./requests";

const route = getRouteApi("/pipelines/$pipeline");

const TABS = [
  { label: "Status", to: "/pipelines/$pipeline" },
  { label: "Settings", to: "/pipelines/$pipeline/settings" },
] as const;

const REMEDIES = { overdue_results: <CloseWindowsButton /> };

export function PipelinePage() {
  const { pipeline } = route.useParams();
  const tab = useMatches({ select: (matches) => TABS.find(({ to }) => to === matches.at(-1)?.routeId)?.label ?? "Status" });
  const query = useQuery(statusQuery(pipeline));
  const { data: status } = query;
  const queries = useQueryClient();
  const pausing = useMutation({
    mutationFn: (action: "pause" | "resume") => control(pipeline, action),
    onSettled: () => queries.invalidateQueries(),
  });
  const isStopped = status?.state === "paused" || status?.state === "failed";
  // The fault says how to finish the change.
  const isUnfinished = [...(status?.faults ?? []), ...(status?.warnings ?? [])].some(({ code }) => code === "unfinished_change");
  return (
    <CloseWindowsScope>
      <PageHead
        title={pipeline}
        parent={<Link to="/pipelines">Pipelines</Link>}
        documentTitle={[tab, pipeline, "Pipelines"]}
        summary={status && <Summary status={status} />}
      >
        {status !== undefined && (
          <>
            {holdsResults(status) && <CloseWindowsButton />}
            <Needs right="Alter" on={ofPipeline(pipeline)}>
              <Link className="button" to="/pipelines/$pipeline/edit" params={{ pipeline }}>
                Edit
              </Link>
            </Needs>
            <Needs right="Alter" on={ofPipeline(pipeline)}>
              <button
                type="button"
                className="button"
                disabled={pausing.isPending || isUnfinished}
                onClick={() => pausing.mutate(isStopped ? "resume" : "pause")}
              >
                {isStopped ? "Resume" : "Pause"}
              </button>
            </Needs>
          </>
        )}
      </PageHead>
      {pausing.isError && <ProblemNotice error={pausing.error} title={`Could not ${pausing.variables} the pipeline`} />}
      {status !== undefined && <FaultNotes faults={status.faults} warnings={status.warnings} remedies={REMEDIES} />}
      <QueryState query={query} what="the pipeline">
        <Link className="button" to="/pipelines">
          All pipelines
        </Link>
      </QueryState>
      {status !== undefined && (
        <>
          <nav className="tabs pair" aria-label="Pipeline tabs">
            {TABS.map(({ label, to }) => (
              <Link key={to} to={to} params={{ pipeline }} activeOptions={{ exact: true, includeSearch: false }}>
                {label}
              </Link>
            ))}
          </nav>
          <Outlet />
        </>
      )}
    </CloseWindowsScope>
  );
}

/** The steps of a table give each result at once. */
function holdsResults({ steps }: Status): boolean {
  const table = steps.findIndex(({ kind }) => kind === "table");
  const before = table < 0 ? steps : steps.slice(0, table);

  return before.some(({ kind, waiting }) => kind === "aggregate" || kind === "sort" || waiting);
}

function Summary({ status }: { status: Status }) {
  return (
    <>
      Version {status.version} is <StateBadge state={status.state} />. Lag:&nbsp;
      <span data-lag={status.lag ?? undefined}>{formatPipelineLag(status)}</span>.
      <span data-guarantee={status.guarantee}> Guarantee: {guaranteeText(status)}.</span>
      {status.owner !== null && ` It runs as ${status.owner}.`}
    </>
  );
}

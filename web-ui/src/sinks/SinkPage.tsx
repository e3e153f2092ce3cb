// The page of a sink: its state, faults, actions and sections.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatCount } from "../format";
import { PageHead } from "../parts/Head";
import { ProblemNotice, QueryState } from "../parts/Notice";
import { FaultNotes } from "../processors/FaultNotes";
import { StateBadge } from "../processors/StateBadge";
import "../styles/pipelines.css";
import { Attempts } from "./Attempts";
import { DeadLetters } from "./DeadLetters";
import { Deletion } from "./Deletion";
import { Delivery } from "./Delivery";
import { control, type Status, statusQuery } from "./requests";
import { Settings } from "./Settings";
import { Tasks } from "./Tasks";

const route = getRouteApi("/sinks/$sink");

export function SinkPage() {
  const { sink } = route.useParams();
  const query = useQuery(statusQuery(sink));
  const { data: status } = query;

  const queries = useQueryClient();
  const pausing = useMutation({
    mutationFn: (action: "pause" | "resume") => control(sink, action),
    onSettled: () => queries.invalidateQueries(),
  });
  const isStopped = status?.state === "paused" || status?.state === "failed";

  return (
    <>
      <PageHead
        title={sink}
        parent={<Link to="/pipelines">Pipelines</Link>}
        documentTitle={[sink, "Sinks"]}
        summary={status && <Summary status={status} />}
      >
        {status !== undefined && (
          <Needs right="Alter" on={ofProcessor(sink)}>
            <button type="button" className="button" disabled={pausing.isPending} onClick={() => pausing.mutate(isStopped ? "resume" : "pause")}>
              {isStopped ? "Resume" : "Pause"}
            </button>
          </Needs>
        )}
      </PageHead>
      {pausing.isError && <ProblemNotice error={pausing.error} title={`Could not ${pausing.variables} the sink`} />}
      {status !== undefined && <FaultNotes faults={status.faults} warnings={status.warnings} />}
      <QueryState query={query} what="the sink">
        <Link className="button" to="/pipelines">
          All pipelines and sinks
        </Link>
      </QueryState>
      {status !== undefined && (
        <>
          <div className="split even">
            <Delivery status={status} />
            <Settings status={status} />
          </div>
          <Tasks status={status} />
          <Attempts status={status} />
          <DeadLetters status={status} />
          <Deletion name={sink} />
        </>
      )}
    </>
  );
}

function Summary({ status: { version, state, lag, owner } }: { status: Status }) {
  return (
    <>
      Version {version} of this sink is <StateBadge state={state} />. Lag:&nbsp;
      <span data-lag={lag ?? undefined}>{formatCount(lag)}</span>.{owner !== null && ` It runs as ${owner}.`}
    </>
  );
}

// The heading, actions and tabs of a processor.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link, Outlet, useMatches, useNavigate } from "@tanstack/react-router";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { formatCount } from "../format";
import { PageHead } from "../parts/Head";
import { PipelineLink } from "../parts/Links";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { CurrentProcessor } from "./current";
import { DeployForm } from "./DeployForm";
import { guaranteeText } from "./describe";
import { FaultNotes } from "./FaultNotes";
import { lagOf, type Processor, processorQuery, type Status, statusQuery, useModule } from "./queries";
import { StateBadge } from "./StateBadge";

const route = getRouteApi("/processors/$processor");

const TABS = [
  { label: "Status", to: "/processors/$processor" },
  { label: "Results", to: "/processors/$processor/results" },
  { label: "State", to: "/processors/$processor/state" },
  { label: "Dead letters", to: "/processors/$processor/dead-letters" },
  { label: "Logs", to: "/processors/$processor/logs" },
  { label: "Settings", to: "/processors/$processor/settings" },
] as const;

export function ProcessorPage() {
  const { processor: name } = route.useParams();
  const { edit } = route.useSearch();
  const navigate = useNavigate();
  const tab = useMatches({ select: (matches) => TABS.find(({ to }) => to === matches.at(-1)?.routeId)?.label ?? "Status" });
  const query = useQuery(processorQuery(name));
  const { data: processor } = query;
  const { data: status } = useQuery(statusQuery(name));
  const module = useModule(processor?.module);
  const primary = processor?.shadow_of ?? undefined;
  const pipeline = processor?.pipeline;
  const canEdit = primary === undefined && pipeline === undefined && (module !== undefined || processor?.module === undefined);
  const queries = useQueryClient();
  const pausing = useMutation({
    mutationFn: (action: "pause" | "resume") =>
      responseBody(api.POST(`/api/v1/processors/{name}/${action}`, { params: { path: { name } }, body: {} })),
    onSettled: () => queries.invalidateQueries(),
  });
  const state = (status ?? processor)?.state;
  const isStopped = state === "paused" || state === "failed";
  const setEdit = (value: "yes" | undefined) =>
    void navigate({ to: ".", search: (before: object) => ({ ...before, edit: value }), replace: true });
  return (
    <>
      <PageHead
        title={name}
        parent={<Link to="/processors">Processors</Link>}
        documentTitle={[tab, name, "Processors"]}
        summary={status && <Summary status={status} processor={processor} />}
      >
        {processor !== undefined && pipeline === undefined && (
          <>
            <Needs right="Alter" on={ofProcessor(processor.name)}>
              <button type="button" className="button" disabled={!canEdit} onClick={() => setEdit("yes")}>
                Edit
              </button>
            </Needs>
            <Needs right="Alter" on={ofProcessor(processor.name)}>
              <button
                type="button"
                className="button"
                disabled={pausing.isPending}
                onClick={() => pausing.mutate(isStopped ? "resume" : "pause")}
              >
                {isStopped ? "Resume" : "Pause"}
              </button>
            </Needs>
          </>
        )}
      </PageHead>
      {primary !== undefined && <ShadowNote primary={primary} />}
      {pipeline !== undefined && (
        <Note>
          This processor is part of the pipeline <PipelineLink pipeline={pipeline} />. See the results there, and edit, pause, replay
          or delete the pipeline as a whole.
        </Note>
      )}
      {pausing.isError && <ProblemNotice error={pausing.error} title={`Could not ${pausing.variables} the processor`} />}
      {status !== undefined && <FaultNotes faults={status.faults} warnings={status.warnings} />}
      <QueryState query={query} what="the processor">
        <Link className="button" to="/processors">
          All processors
        </Link>
      </QueryState>
      {processor !== undefined && (
        <CurrentProcessor key={name} value={processor}>
          <nav className="tabs" aria-label="Processor tabs">
            {TABS.filter(({ label }) => label !== "Results" || pipeline === undefined).map(({ label, to }) => (
              <Link key={to} to={to} params={{ processor: name }} activeOptions={{ exact: true, includeSearch: false }}>
                {label}
              </Link>
            ))}
          </nav>
          <Outlet />
          {edit === "yes" && canEdit && (
            <DeployForm module={module} current={processor} onClose={() => setEdit(undefined)} />
          )}
        </CurrentProcessor>
      )}
    </>
  );
}

function Summary({ status, processor }: { status: Status; processor: Processor | undefined }) {
  const lag = lagOf(status);
  return (
    <>
      Version {status.version} is <StateBadge state={status.state} />. Lag:&nbsp;
      <span data-lag={lag ?? undefined}>{formatCount(lag)}</span>.
      {processor !== undefined && <span data-guarantee={processor.guarantee}> Guarantee: {guaranteeText(processor)}.</span>}
    </>
  );
}

function ShadowNote({ primary }: { primary: string }) {
  return (
    <Note>
      This is a shadow. Compare, promote or delete it in the{" "}
      <Link className="wrap" to="/processors/$processor/settings" params={{ processor: primary }}>
        settings of {primary}
      </Link>
      .
    </Note>
  );
}

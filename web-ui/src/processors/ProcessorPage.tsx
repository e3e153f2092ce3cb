// The heading, actions and tabs of a processor.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link, Outlet, useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { responseBody, api } from "../api/client";
import { ProblemNotice } from "../parts/Notice";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { DeployForm } from "./DeployForm";
import { modulesQuery, processorQuery, statusQuery } from "./queries";
import { StateBadge } from "./StateBadge";

const route = getRouteApi("/processors/$processor");

export function ProcessorPage() {
  const { processor: name } = route.useParams();
  const [dialog, setDialog] = useState<"edit" | "delete" | null>(null);
  const queries = useQueryClient();
  const { data, error } = useQuery(processorQuery(name));
  const status = useQuery(statusQuery(name));
  const modules = useQuery(modulesQuery);
  const module = modules.data?.modules.find(({ sha256 }) => sha256 === data?.module);
  const pausing = useMutation({
    mutationFn: (action: "pause" | "resume") => {
      const call = { params: { path: { name } }, body: {} };
      return action === "pause"
        ? responseBody(api.POST("/api/v1/processors/{name}/pause", call))
        : responseBody(api.POST("/api/v1/processors/{name}/resume", call));
    },
    onSettled: () => queries.invalidateQueries(),
  });
  const state = status.data?.state ?? data?.state;
  return (
    <>
      <div className="row center">
        <h1>
          <Link to="/processors">Processors</Link> / {name}
        </h1>
        {state !== undefined && <StateBadge state={state} />}
        {data !== undefined && <span className="quiet">version {data.version}</span>}
        {data !== undefined && (
          <div className="row push">
            {(state === "running" || state === "rejecting") && (
              <button type="button" disabled={pausing.isPending} onClick={() => pausing.mutate("pause")}>
                Pause
              </button>
            )}
            {(state === "paused" || state === "failed") && (
              <button type="button" disabled={pausing.isPending} onClick={() => pausing.mutate("resume")}>
                Resume
              </button>
            )}
            <button type="button" disabled={module === undefined} onClick={() => setDialog("edit")}>
              Edit
            </button>
            <button type="button" className="danger" onClick={() => setDialog("delete")}>
              Delete processor
            </button>
          </div>
        )}
      </div>
      {pausing.isError && <ProblemNotice error={pausing.error} title="Could not pause or resume the processor" />}
      {state === "rejecting" && data !== undefined && (
        <ProblemNotice error={(status.data ?? data).last_rejection ?? ""} title="A task rejected all of its recent records">
          <Link to="/topics/$topic/messages" params={{ topic: data.dead_letter_topic }}>
            View dead letters
          </Link>
        </ProblemNotice>
      )}
      <nav className="tabs" aria-label="Processor tabs">
        <Link
          to="/processors/$processor"
          params={{ processor: name }}
          activeOptions={{ exact: true, includeSearch: false }}
        >
          Status
        </Link>
        <Link to="/processors/$processor/results" params={{ processor: name }} activeOptions={{ includeSearch: false }}>
          Results
        </Link>
        <Link to="/processors/$processor/logs" params={{ processor: name }} activeOptions={{ includeSearch: false }}>
          Logs
        </Link>
      </nav>
      {error !== null ? <ProblemNotice error={error} title="Could not load the processor" /> : <Outlet />}
      {dialog === "edit" && data !== undefined && module !== undefined && (
        <DeployForm module={module} current={data} onClose={() => setDialog(null)} />
      )}
      {dialog === "delete" && <DeleteProcessor name={name} onClose={() => setDialog(null)} />}
    </>
  );
}

function DeleteProcessor({ name, onClose }: { name: string; onClose: () => void }) {
  const [keepsState, setKeepsState] = useState(false);
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => {
      const params = { path: { name }, query: { keep_state: keepsState } };
      return responseBody(api.DELETE("/api/v1/processors/{name}", { params }));
    },
    onSuccess: async () => {
      onClose();
      await navigate({ to: "/processors" });
      await queries.invalidateQueries();
    },
  });
  return (
    <TypedConfirmation
      title="Delete processor"
      name={name}
      action="Delete processor"
      failure="Could not delete the processor"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This stops the processor and deletes its state. Results and dead letters are kept.{" "}
      <label className="check">
        <input type="checkbox" checked={keepsState} onChange={(event) => setKeepsState(event.target.checked)} />
        Keep the state
      </label>
    </TypedConfirmation>
  );
}

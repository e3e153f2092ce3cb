// The state of an event stream.
import type { StreamState } from "../api/events";
import { errorMessage } from "../api/problem";
import { Marked } from "./Mark";

const LABELS = {
  connecting: "Connecting…",
  open: "Connected",
  waiting: <Marked tone="mend">Reconnecting</Marked>,
  ended: <Marked tone="bad">Ended</Marked>,
};

export function StreamBadge({ state }: { state: StreamState }) {
  const cause = state.phase === "waiting" && state.error !== null ? errorMessage(state.error) : undefined;
  return (
    <span className="quiet" data-stream={state.phase} title={cause}>
      {LABELS[state.phase]}
    </span>
  );
}

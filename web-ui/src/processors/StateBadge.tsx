// The state of a processor or task. Every state but `running` has a mark.
import type { Schemas } from "../api/client";
import { Marked, type Tone } from "../parts/Mark";

type State = Schemas["ProcessorState"] | Schemas["TaskState"];

const TONES: Record<Exclude<State, "running">, Tone> = {
  paused: "off",
  restoring: "mend",
  backing_off: "warn",
  rejecting: "bad",
  stopped: "bad",
  failed: "bad",
};

export function StateBadge({ state }: { state: State }) {
  return (
    <span className="nowrap" data-state={state}>
      {state === "running" ? state : <Marked tone={TONES[state]}>{state.replaceAll("_", " ")}</Marked>}
    </span>
  );
}

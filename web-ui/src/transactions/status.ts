// Decides what to say about a transaction, and how urgently.
import type { Schemas } from "../api/client";
import type { Tone } from "../parts/Mark";

export type OpenTransaction = Schemas["OpenTransaction"];

/** A busy producer always has a transaction open. One that is younger than this is not worth a line. */
const BRIEF_MS_MAX = 5000;
/** The server reports an older transaction as a fault. */
const USUAL_MS_MAX = 60_000;

const STATES: Partial<Record<string, string>> = {
  Empty: "idle",
  Ongoing: "open",
  PrepareCommit: "committing",
  PrepareAbort: "aborting",
  PrepareEpochFence: "aborting",
  CompleteCommit: "committed",
  CompleteAbort: "aborted",
};

export function stateText(state: string): string {
  return STATES[state] ?? state;
}

export function isOpen(state: string): boolean {
  return state === "Ongoing" || state.startsWith("Prepare");
}

export function isLong(ageMs: number | null): boolean {
  return ageMs !== null && ageMs > USUAL_MS_MAX;
}

export function isBrief({ age_ms: ageMs }: OpenTransaction): boolean {
  return ageMs !== null && ageMs < BRIEF_MS_MAX;
}

export function toneOf({ status, age_ms: ageMs }: OpenTransaction): Tone | undefined {
  if (status === "hanging") return "bad";
  return isLong(ageMs) ? "warn" : undefined;
}

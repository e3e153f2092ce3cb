// Describes a processor's window and faults in words.
import { formatDuration } from "../format";
import type { Processor, Status } from "./queries";

export function emitText({ emit, emit_interval_ms: interval }: Processor): string {
  if (emit === "interval") return `at most one update per window every ${formatDuration(interval ?? 0)}`;
  return emit === "update" ? "an update after each record" : "one final result per window";
}

export function windowText({ type, size_ms: size, advance_ms: advance, grace_ms: grace }: Processor["window"]): string {
  const every = advance === undefined || advance === null ? "" : ` every ${formatDuration(advance)}`;
  return `${formatDuration(size)} ${type} windows${every}${grace > 0 ? `, ${formatDuration(grace)} grace` : ""}`;
}

/** Leaves out the backtrace of a trap. The dead letter has the whole reason. */
export function briefReason(reason: string | null | undefined): string {
  return reason?.replace(/(?<=\S)\s+error while executing at wasm backtrace:.*/s, "") ?? "";
}

export interface Trouble {
  tone: "bad" | "warn";
  title: string;
  reason: string;
  remedy: string;
}

/** The worst fault of a processor, or null if it has none. */
export function troubleOf({ state, tasks, last_rejection: rejection }: Status): Trouble | null {
  const stopped = tasks.find((task) => task.state === "stopped");
  if (stopped !== undefined) {
    const title = `The task of partition ${stopped.partition} has stopped`;
    return { tone: "bad", title, reason: briefReason(stopped.reason), remedy: "Fix the cause, then resume the processor." };
  }
  if (state === "rejecting") {
    const remedy = "Fix the processor or its input, then redrive the dead letters.";
    return { tone: "bad", title: "A task rejected all of its recent records", reason: briefReason(rejection), remedy };
  }
  const retrying = tasks.find((task) => task.state === "backing_off");
  if (retrying === undefined) return null;
  const title = `The task of partition ${retrying.partition} is backing off`;
  return { tone: "warn", title, reason: briefReason(retrying.reason), remedy: "It retries by itself." };
}

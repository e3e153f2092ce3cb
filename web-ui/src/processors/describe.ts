// Describes what a processor does, and its faults, in words.
import type { Schemas } from "../api/client";
import { formatCount, formatDuration } from "../format";
import { formatTime, isDate, type Zone } from "../time";
import type { Processor, Status, Window } from "./queries";

/** The worst first. */
export const STATES = ["failed", "rejecting", "backing_off", "running", "paused"] as const;

/** For example `1 failed, 3 running.` */
export function statesText(states: Schemas["ProcessorState"][], plural: string): string {
  const counts = STATES.flatMap((state) => {
    const count = states.filter((other) => other === state).length;
    return count === 0 ? [] : `${formatCount(count)} ${state.replace("_", " ")}`;
  });
  return `${counts.join(", ") || `No ${plural} yet`}.`;
}

export function emitText({ emit, emit_interval_ms: interval, window }: Processor): string | undefined {
  const subject = window?.type === "global" ? "key" : "window";
  if (emit === "interval") return `at most one update per ${subject} every ${formatDuration(interval ?? 0)}`;
  return emit && (emit === "update" ? "an update after each record" : "one final result per window");
}

export function operationText({ window, join, table, rekey }: Processor): string {
  const grace = (window ?? join)?.grace_ms;
  const history = (join ?? table)?.history_ms;
  const parts = [
    window && windowText(window),
    join && joinText(join),
    table && (table.count_by === undefined ? "the latest value of each key" : `changes in the number of keys by “${table.count_by}”`),
    rekey && (rekey.field === "" ? "each record keeps its key" : `the field “${rekey.field}” becomes the key`),
    history !== undefined && `${formatDuration(history)} of history`,
    grace && `${formatDuration(grace)} grace`,
  ];
  return parts.filter(Boolean).join(", ") || "transforms each record";
}

function windowText({ type, size_ms: size, advance_ms: advance, gap_ms: gap, unit, time_zone: zone }: Window) {
  if (type === "global") return "a running total for each key";
  if (type === "session") return `sessions with a gap of ${formatDuration(gap ?? 0)}`;
  if (type === "calendar") return `calendar ${unit}s in ${zone}`;
  return `${formatDuration(size ?? 0)} ${type} windows${advance ? ` every ${formatDuration(advance)}` : ""}`;
}

function joinText({ type, kind, before_ms: before = 0, after_ms: after = 0 }: Schemas["ProcessorJoin"]): string {
  const range = type === "stream-stream" ? ` from ${formatDuration(before)} before to ${formatDuration(after)} after` : "";
  return `${kind} ${type} join${range}`;
}

export function guaranteeText({ guarantee }: { guarantee: string }): string {
  return guarantee.replaceAll("_", " ");
}

export function timeText({ time }: Processor): string {
  if (time.startsWith("field:")) return `the field “${time.slice("field:".length)}”`;
  if (time === "append") return "the broker's append time";
  return time === "processing" ? "the node's clock" : "the record's timestamp";
}

/** Leaves out the frames of a trap that name no line, and the backtrace of earlier releases. The dead letter has the whole reason. */
export function briefReason(reason: string | null | undefined): string {
  return reason?.replace(/(?<=\S)\s+error while executing at wasm backtrace:.*/s, "").replace(/\n {4}at (?!.*:\d).*/g, "") ?? "";
}

/** Replaces the event and stream times that the server writes as milliseconds. */
export function withDates(reason: string, zone: Zone): string {
  return reason.replace(/(?<=\b(?:event|stream) time )\d+\b/g, (digits) =>
    isDate(Number(digits)) ? formatTime(Number(digits), zone) : digits,
  );
}

/** Whether a task gives no results until somebody acts. */
export function isStalling({ code }: Status["faults"][number]): boolean {
  return code === "processor_failed" || code === "processor_rejecting";
}

// The deploy form's state and its conversion to a request. The server validates the request again.
import { fieldOfTime, formatDuration, parseMillis, timeOfField } from "../time";
import type { Module, Processor, Spec } from "./queries";

/**
 * The default future limit is the grace plus this, as on the server. The form always sends the limit, because an edited
 * processor would otherwise keep its old one.
 */
const CLOCK_SKEW_MS = 60_000;

export interface Draft {
  name: string;
  input: string;
  from: "earliest" | "latest" | "offset" | "time";
  /** The start offset, or the start time in UTC. */
  fromValue: string;
  output: string;
  windowType: "tumbling" | "hopping";
  sizeMs: string;
  advanceMs: string;
  graceMs: string;
  /** Empty means the default. Ignored if `allowsAnyFuture` is set. */
  maxFutureMs: string;
  allowsAnyFuture: boolean;
  emit: "update" | "final";
  config: Record<string, string>;
}

export function newDraft(): Draft {
  return {
    name: "",
    input: "",
    from: "earliest",
    fromValue: "",
    output: "",
    windowType: "tumbling",
    sizeMs: "",
    advanceMs: "",
    graceMs: "0",
    maxFutureMs: "",
    allowsAnyFuture: false,
    emit: "update",
    config: {},
  };
}

/** Fills the form from a deployed processor. The API does not return secrets, so they must be entered again. */
export function draftOf(processor: Processor): Draft {
  const [from, value] = processor.from.split(":") as [Draft["from"], string?];
  return {
    name: processor.name,
    input: processor.input,
    from,
    fromValue: from === "time" ? fieldOfTime(parseMillis(value) ?? 0, "utc") : (value ?? ""),
    output: processor.output,
    windowType: processor.window.type,
    sizeMs: String(processor.window.size_ms),
    advanceMs: String(processor.window.advance_ms ?? ""),
    graceMs: String(processor.window.grace_ms),
    maxFutureMs: String(processor.max_future_ms ?? ""),
    allowsAnyFuture: processor.max_future_ms === null,
    emit: processor.emit,
    config: { ...processor.config },
  };
}

export function specOf(module: string, draft: Draft): Spec {
  const config = Object.entries(draft.config).filter(([, value]) => value !== "");
  const millis = draft.from === "time" ? String(timeOfField(draft.fromValue, "utc") ?? draft.fromValue) : draft.fromValue;
  const maxFutureMs = draft.maxFutureMs === "" ? Number(draft.graceMs) + CLOCK_SKEW_MS : Number(draft.maxFutureMs);
  return {
    module,
    input: draft.input,
    from: draft.from === "offset" || draft.from === "time" ? `${draft.from}:${millis}` : draft.from,
    output: draft.output,
    window: {
      type: draft.windowType,
      size_ms: Number(draft.sizeMs),
      ...(draft.windowType === "hopping" ? { advance_ms: Number(draft.advanceMs) } : {}),
      grace_ms: Number(draft.graceMs),
    },
    max_future_ms: draft.allowsAnyFuture ? null : maxFutureMs,
    emit: draft.emit,
    config: Object.fromEntries(config),
  } as Spec;
}

function isDuration(text: string): boolean {
  return /^\s*\d+\s*$/.test(text) && Number.isSafeInteger(Number(text));
}

/** The hint below a duration input, for example `= 1 h`. */
export function durationHint(text: string): string {
  if (text === "") return "milliseconds";
  return isDuration(text) ? `= ${formatDuration(Number(text))}` : "a whole number of milliseconds";
}

/** Error messages, keyed by the field names that the server's problem documents use. */
export function validate(draft: Draft, module: Module): Map<string, string> {
  const found = new Map<string, string>();
  if (draft.name === "") found.set("name", "Enter a name");
  if (draft.input === "") found.set("input", "Enter an input topic");
  if (draft.output === "") found.set("output", "Enter an output topic");
  const size = Number(draft.sizeMs);
  if (!isDuration(draft.sizeMs) || size < 1) found.set("window.size_ms", "Enter a whole number, 1 or greater");
  if (!isDuration(draft.graceMs || "0")) found.set("window.grace_ms", "Enter a whole number, 0 or greater");
  if (!draft.allowsAnyFuture && !isDuration(draft.maxFutureMs || "0")) {
    found.set("max_future_ms", "Enter a whole number, 0 or greater");
  }
  const advance = Number(draft.advanceMs);
  if (draft.windowType === "hopping" && !(advance >= 1 && advance <= size)) {
    found.set("window.advance_ms", "Must be between 1 and the window size");
  }
  for (const { name, required, default: fallback } of module.parameters) {
    const isMissing = (draft.config[name] ?? "") === "" && (fallback ?? null) === null;
    if (required && isMissing) found.set(`config.${name}`, "This parameter is required");
  }
  return found;
}

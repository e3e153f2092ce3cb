// The deploy form's state and its conversion to a request. The server validates the request again.
import { formatDuration } from "../format";
import { fieldOfTime, parseMillis, timeOfField } from "../time";
import { parseDuration } from "../units";
import type { Parameter } from "./fields";
import type { Module, Processor, Spec } from "./queries";

/**
 * The default future limit is the grace plus this, as on the server. The form always sends the limit, because an edited
 * processor would otherwise keep its old one.
 */
const CLOCK_SKEW_MS = 60_000;

export type Config = Record<string, string>;
/** Error messages, keyed by the field names that the server's problem documents use. */
export type Errors = Map<string, string>;

export interface Draft {
  module: Module;
  name: string;
  input: string;
  from: "earliest" | "latest" | "offset" | "time";
  /** The start offset, or the start time in UTC. */
  fromValue: string;
  output: string;
  windowType: "tumbling" | "hopping";
  /** Durations as typed, such as `1h 30m`. */
  size: string;
  advance: string;
  grace: string;
  /** Empty means the default, and `none` means no limit. */
  maxFuture: string;
  emit: Processor["emit"];
  emitInterval: string;
  config: Config;
}

/** The server's name for each control of the form. */
export const FIELD_NAMES = {
  module: "module",
  name: "name",
  input: "input",
  from: "from",
  output: "output",
  windowType: "window.type",
  size: "window.size_ms",
  advance: "window.advance_ms",
  grace: "window.grace_ms",
  maxFuture: "max_future_ms",
  emit: "emit",
  emitInterval: "emit_interval_ms",
} as const;

export function newDraft(module: Module): Draft {
  return {
    module,
    name: "",
    input: "",
    from: "earliest",
    fromValue: "",
    output: "",
    windowType: "tumbling",
    size: "",
    advance: "",
    grace: "",
    maxFuture: "",
    emit: "update",
    emitInterval: "",
    config: {},
  };
}

/** Fills the form from a deployed processor. The API does not return secrets, so they must be entered again. */
export function draftOf(module: Module, { name, input, output, window, emit, config, ...processor }: Processor): Draft {
  const [from, value] = processor.from.split(":") as [Draft["from"], string?];
  return {
    module,
    name,
    input,
    from,
    fromValue: from === "time" ? fieldOfTime(parseMillis(value) ?? 0, "utc") : (value ?? ""),
    output,
    windowType: window.type,
    size: formatDuration(window.size_ms),
    advance: window.advance_ms ? formatDuration(window.advance_ms) : "",
    grace: window.grace_ms ? formatDuration(window.grace_ms) : "",
    maxFuture: processor.max_future_ms === null ? "none" : formatDuration(processor.max_future_ms),
    emit,
    emitInterval: processor.emit_interval_ms ? formatDuration(processor.emit_interval_ms) : "",
    config,
  };
}

/** The request for a draft. It is valid only if there are no errors. */
export function specOf(draft: Draft): { spec: Spec; errors: Errors } {
  const { module, input, output, emit, windowType: type } = draft;
  const errors = missingParameters(module.parameters, draft.config);
  const duration = (field: "size" | "advance" | "grace" | "maxFuture" | "emitInterval", fallback: number | null = null) => {
    const millis = draft[field].trim() === "" ? fallback : parseDuration(draft[field]);
    if (millis === null) errors.set(FIELD_NAMES[field], "Enter a duration with a unit, such as 30s or 1h 30m");
    return millis ?? Number.NaN;
  };
  if (draft.name === "") errors.set(FIELD_NAMES.name, "Enter a name");
  if (input === "") errors.set(FIELD_NAMES.input, "Enter an input topic");
  if (output === "") errors.set(FIELD_NAMES.output, "Enter an output topic");
  const size = duration("size");
  if (size === 0) errors.set(FIELD_NAMES.size, "Must be at least 1 ms");
  const advance = type === "hopping" ? duration("advance") : undefined;
  if (advance !== undefined && (advance === 0 || advance > size))
    errors.set(FIELD_NAMES.advance, "Must be between 1 ms and the window size");
  const grace = duration("grace", 0);
  const emitInterval = emit === "interval" ? duration("emitInterval") : undefined;
  if (emitInterval === 0) errors.set(FIELD_NAMES.emitInterval, "Must be at least 1 ms");
  const position = draft.from === "time" ? (timeOfField(draft.fromValue, "utc") ?? "") : draft.fromValue;
  const spec = {
    module: module.sha256,
    input,
    from: draft.from === "offset" || draft.from === "time" ? `${draft.from}:${position}` : draft.from,
    output,
    window: { type, size_ms: size, advance_ms: advance, grace_ms: grace },
    max_future_ms: draft.maxFuture.trim().toLowerCase() === "none" ? null : duration("maxFuture", grace + CLOCK_SKEW_MS),
    emit,
    emit_interval_ms: emitInterval,
    config: withoutEmpty(draft.config),
  };
  return { spec, errors };
}

export function missingParameters(parameters: Parameter[], config: Config): Errors {
  const missing = parameters.filter(
    ({ name, required, default: fallback }) => required && !config[name] && (fallback ?? null) === null,
  );
  return new Map(missing.map(({ name }) => [`config.${name}`, "This parameter is required"]));
}

export function withoutEmpty(config: Config): Config {
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== ""));
}

/** The values to keep when the user selects another module. */
export function declaredValues(parameters: Parameter[], config: Config): Config {
  return Object.fromEntries(Object.entries(config).filter(([key]) => parameters.some(({ name }) => name === key)));
}

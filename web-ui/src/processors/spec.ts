// Converts the deploy form to a request. The server validates the request again.
import { requestTime, timeOfField } from "../time";
import { parseDuration, parseSize } from "../units";
import { applies, type Config, type Draft, type FieldName, newDraft, type TextName } from "./draft";
import type { Parameter } from "./fields";
import type { Spec } from "./queries";

/**
 * The default future limit is the grace plus this, as on the server. The form always sends the limit, because an edited
 * processor would otherwise keep its old one.
 */
const CLOCK_SKEW_MS = 60_000;

/** The limits of a module that sets none, as on the server. */
export const CALL_TIME_MS_DEFAULT = 100;
export const MEMORY_BYTES_DEFAULT = 64 * 1024 * 1024;

/** Error messages, keyed by the field names that the server's problem documents use. */
export type Errors = Map<string, string>;

const FIELD_NAMES: Record<Exclude<FieldName, "grace" | "history">, string> = {
  kind: "kind",
  module: "module",
  name: "name",
  input: "input",
  from: "from",
  fromValue: "from",
  inputFormat: "input_format",
  output: "output",
  outputSubject: "output_subject",
  outputSchema: "output_schema_id",
  extraOutputs: "extra_outputs",
  lateTopic: "late_topic",
  windowType: "window.type",
  size: "window.size_ms",
  advance: "window.advance_ms",
  gap: "window.gap_ms",
  unit: "window.unit",
  timeZone: "window.time_zone",
  emit: "emit",
  emitInterval: "emit_interval_ms",
  joinType: "join.type",
  joinKind: "join.kind",
  joinWith: "join.with",
  before: "join.before_ms",
  after: "join.after_ms",
  countBy: "table.count_by",
  newKey: "rekey",
  rekeyField: "rekey.field",
  time: "time",
  timeField: "time",
  idleAfter: "idle_after_ms",
  maxFuture: "max_future_ms",
  allow: "allow",
  guarantee: "guarantee",
  callTime: "call_time_ms",
  memory: "memory_bytes",
  topicPlugins: "topic_plugins",
};

/** The server's name for a control of the form. */
export function serverName({ kind }: Draft, field: FieldName): string {
  if (field === "grace" || field === "history") return `${kind === "aggregate" ? "window" : kind}.${field}_ms`;
  return FIELD_NAMES[field];
}

/** The request for a draft. It is valid only if there are no errors. */
export function specOf(draft: Draft): { spec: Spec; errors: Errors } {
  const { kind, module } = draft;
  const read = new Reader(draft);
  read.text("name", "Enter a name");
  if (module === undefined && (kind === "transform" || kind === "aggregate")) read.fail("module", "Upload a module of this kind first");
  const grace = applies(draft, "grace") ? (read.optionalDuration("grace") ?? 0) : undefined;
  const hasNoLimit = draft.maxFuture.trim().toLowerCase() === "none";
  const keepsSchema = applies(draft, "outputSchema") && draft.outputSchema === "pinned";
  const spec: Spec = {
    module: module?.sha256,
    input: read.text("input", "Enter an input topic") ?? "",
    from: startOf(draft),
    input_format: draft.inputFormat,
    output: read.text("output", "Enter an output topic") ?? "",
    // Naming the subject again would select its latest schema.
    output_subject: keepsSchema ? undefined : (read.text("outputSubject") ?? null),
    extra_outputs: read.text("extraOutputs")?.match(/[^\s,]+/g) ?? undefined,
    late_topic: read.text("lateTopic"),
    ...operationOf(draft, read, grace),
    time: draft.time === "field" ? `field:${read.text("timeField", "Enter a field") ?? ""}` : draft.time,
    idle_after_ms: read.optionalDuration("idleAfter", 1),
    max_future_ms: hasNoLimit ? null : (read.optionalDuration("maxFuture") ?? (grace ?? 0) + CLOCK_SKEW_MS),
    allow: (draft.allow.match(/[^\s,]+/g) ?? []) as Spec["allow"],
    guarantee: draft.guarantee,
    ...limitsOf(draft, read),
    topic_plugins: draft.topicPlugins === "unset" ? undefined : draft.topicPlugins === "true",
    config: withoutEmpty(draft.config),
  };
  return { spec, errors: read.errors };
}

/** An omitted limit would stay, so one that was cleared is sent as the default. */
function limitsOf({ module, kept }: Draft, read: Reader): Partial<Spec> {
  if (module === undefined) return {};

  return {
    call_time_ms: read.optionalDuration("callTime", 1) ?? (kept?.call_time_ms === undefined ? undefined : CALL_TIME_MS_DEFAULT),
    memory_bytes: read.optionalSize("memory") ?? (kept?.memory_bytes === undefined ? undefined : MEMORY_BYTES_DEFAULT),
  };
}

/** Whether a field has another value than a new processor gets from the form. */
export function isSet(draft: Draft, field: FieldName): boolean {
  if (!applies(draft, field) || draft[field] === newDraft(draft.module)[field]) return false;
  if (field !== "maxFuture") return true;

  return parseDuration(draft.maxFuture) !== (parseDuration(draft.grace) ?? 0) + CLOCK_SKEW_MS;
}

export function startOf({ from, fromValue }: Draft): string {
  if (from === "time") return `time:${requestTime(timeOfField(fromValue, "utc") ?? "")}`;
  return from === "offset" ? `offset:${fromValue}` : from;
}

function operationOf(draft: Draft, read: Reader, grace: number | undefined): Partial<Spec> {
  switch (draft.kind) {
    case "transform":
      return {};
    case "aggregate":
      return { window: windowOf(draft, read, grace), emit: draft.emit, emit_interval_ms: read.duration("emitInterval", 1) };
    case "join":
      return {
        join: {
          type: draft.joinType,
          kind: draft.joinKind,
          with: read.text("joinWith", "Enter the topic of the right side") ?? "",
          before_ms: read.duration("before"),
          after_ms: read.duration("after"),
          history_ms: read.optionalDuration("history"),
          grace_ms: grace,
        },
      };
    case "table":
      return { table: { history_ms: read.optionalDuration("history"), count_by: read.text("countBy") } };
    case "rekey":
      return { rekey: { field: read.text("rekeyField", "Enter a field") ?? "" } };
  }
}

function windowOf(draft: Draft, read: Reader, grace: number | undefined): Spec["window"] {
  const [size, advance] = [read.duration("size", 1), read.duration("advance")];
  if (advance !== undefined && (advance === 0 || advance > (size ?? advance)))
    read.fail("advance", "Must be between 1 ms and the window size");
  return {
    type: draft.windowType,
    size_ms: size ?? 0,
    advance_ms: advance,
    gap_ms: read.duration("gap"),
    unit: applies(draft, "unit") ? draft.unit : undefined,
    time_zone: read.text("timeZone", "Enter a time zone"),
    grace_ms: grace ?? 0,
  };
}

/** Reads the text fields and collects their errors. A field that does not apply reads as undefined. */
class Reader {
  readonly errors: Errors;
  private readonly draft: Draft;

  constructor(draft: Draft) {
    this.draft = draft;
    this.errors = missingParameters(draft.module?.parameters ?? [], draft.config);
  }

  fail(field: FieldName, message: string): void {
    this.errors.set(serverName(this.draft, field), message);
  }

  /** The field is required if there is a message for when it is `missing`. */
  text(field: TextName, missing?: string): string | undefined {
    if (!applies(this.draft, field)) return undefined;
    if (this.draft[field] === "" && missing !== undefined) this.fail(field, missing);
    return this.draft[field] || undefined;
  }

  duration(field: TextName, min = 0): number | undefined {
    if (!applies(this.draft, field)) return undefined;
    const millis = parseDuration(this.draft[field]);
    if (millis === null) this.fail(field, "Enter a duration with a unit, such as 30s or 1h 30m");
    else if (millis < min) this.fail(field, `Must be at least ${min} ms`);
    return millis ?? undefined;
  }

  optionalDuration(field: TextName, min = 0): number | undefined {
    return this.draft[field].trim() === "" ? undefined : this.duration(field, min);
  }

  optionalSize(field: TextName): number | undefined {
    if (this.draft[field].trim() === "") return undefined;

    const bytes = parseSize(this.draft[field]);
    if (bytes === null) this.fail(field, "Enter a size with a unit, such as 256 MiB");
    return bytes ?? undefined;
  }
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

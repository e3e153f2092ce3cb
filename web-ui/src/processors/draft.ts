// The state of the deploy form, and which of its fields apply to each kind of processor.
import type { Schemas } from "../api/client";
import { formatDuration, formatExactBytes } from "../format";
import { fieldOfTime, parseMillis } from "../time";
import type { Parameter } from "./fields";
import { type Kind, kindOf } from "./kinds";
import type { Module, Processor, WindowType } from "./queries";

export type Config = Record<string, string>;

/** The text fields, all empty. Durations are kept as typed, such as `1h 30m`. */
const TEXTS = {
  name: "",
  input: "",
  /** The start offset, or the start time in UTC. */
  fromValue: "",
  output: "",
  outputSubject: "",
  /** Topic names, separated by commas or spaces. */
  extraOutputs: "",
  lateTopic: "",
  size: "",
  advance: "",
  gap: "",
  timeZone: "",
  grace: "",
  emitInterval: "",
  joinWith: "",
  before: "",
  after: "",
  history: "",
  countBy: "",
  rekeyField: "",
  timeField: "",
  idleAfter: "",
  /** Empty means the default, and `none` means no limit. */
  maxFuture: "",
  /** What is intended and therefore no fault, separated by commas or spaces. */
  allow: "",
  callTime: "",
  memory: "",
};

export type TextName = keyof typeof TEXTS;

export interface Choices {
  kind: Kind;
  from: "earliest" | "latest" | "offset" | "time";
  inputFormat: Schemas["ProcessorInputFormat"];
  outputSchema: "pinned" | "latest";
  newKey: "field" | "own";
  windowType: WindowType;
  unit: Schemas["CalendarUnit"];
  emit: Schemas["Emit"];
  joinType: Schemas["JoinType"];
  joinKind: Schemas["JoinKind"];
  time: "record" | "field" | "append" | "processing";
  guarantee: Schemas["ProcessorGuarantee"];
  topicPlugins: "unset" | "true" | "false";
}

export type FieldName = TextName | keyof Choices | "module";

/** A field that does not apply keeps its value, but is neither shown nor sent. */
export interface Draft extends Record<TextName, string>, Choices {
  module: Module | undefined;
  config: Config;
  /** The schema that encodes the results of the deployed processor. */
  pinned?: { subject: string; id: number };
  /** What the deployed processor keeps if a request omits it. */
  kept?: Pick<Processor, "call_time_ms" | "memory_bytes" | "topic_plugins">;
}

export function newDraft(module: Module | undefined): Draft {
  return {
    ...TEXTS,
    kind: (module && kindOf(module)) ?? "table",
    module,
    from: "earliest",
    inputFormat: "bytes",
    outputSchema: "pinned",
    newKey: "field",
    windowType: "tumbling",
    unit: "day",
    timeZone: "UTC",
    emit: "update",
    joinType: "stream-table",
    joinKind: "inner",
    time: "record",
    guarantee: "exactly_once",
    topicPlugins: "unset",
    config: {},
  };
}

/** Fills the form from a deployed processor. The API does not return secrets, so they must be entered again. */
export function draftOf(module: Module | undefined, processor: Processor): Draft {
  const { kind, name, input, output, config, window, join, table, output_subject: subject, output_schema_id: id } = processor;
  const [from, fromValue] = splitTag<Draft["from"]>(processor.from);
  const [time, timeField] = splitTag<Draft["time"]>(processor.time);
  const empty = newDraft(module);
  return {
    module,
    kind,
    name,
    input,
    from,
    fromValue: from === "time" ? fieldOfTime(parseMillis(fromValue) ?? 0, "utc") : fromValue,
    inputFormat: processor.input_format,
    output,
    outputSubject: subject ?? "",
    outputSchema: empty.outputSchema,
    pinned: subject === undefined || id === undefined ? undefined : { subject, id },
    extraOutputs: processor.extra_outputs?.join(", ") ?? "",
    lateTopic: processor.late_topic ?? "",
    windowType: window?.type ?? empty.windowType,
    size: durationText(window?.size_ms),
    advance: durationText(window?.advance_ms),
    gap: durationText(window?.gap_ms),
    unit: window?.unit ?? empty.unit,
    timeZone: window?.time_zone ?? empty.timeZone,
    grace: durationText((window ?? join)?.grace_ms),
    emit: processor.emit ?? empty.emit,
    emitInterval: durationText(processor.emit_interval_ms),
    joinType: join?.type ?? empty.joinType,
    joinKind: join?.kind ?? empty.joinKind,
    joinWith: join?.with ?? "",
    before: durationText(join?.before_ms),
    after: durationText(join?.after_ms),
    history: durationText((join ?? table)?.history_ms),
    countBy: table?.count_by ?? "",
    newKey: processor.rekey?.field === "" ? "own" : "field",
    rekeyField: processor.rekey?.field ?? "",
    time,
    timeField,
    guarantee: processor.guarantee,
    idleAfter: durationText(processor.idle_after_ms),
    maxFuture: processor.max_future_ms === null ? "none" : formatDuration(processor.max_future_ms),
    allow: processor.allow?.join(", ") ?? "",
    callTime: durationText(processor.call_time_ms),
    memory: processor.memory_bytes === undefined ? "" : formatExactBytes(processor.memory_bytes),
    topicPlugins: `${processor.topic_plugins ?? "unset"}`,
    kept: processor,
    config,
  };
}

/** Splits `field:a:b` into `field` and `a:b`. */
function splitTag<Tag extends string>(text: string): [Tag, string] {
  const [tag, ...rest] = text.split(":");
  return [tag as Tag, rest.join(":")];
}

function durationText(millis: number | null | undefined): string {
  return millis === null || millis === undefined ? "" : formatDuration(millis);
}

const hasWindow = (draft: Draft, ...types: Draft["windowType"][]) => draft.kind === "aggregate" && types.includes(draft.windowType);
const hasJoin = (draft: Draft, ...types: Draft["joinType"][]) => draft.kind === "join" && types.includes(draft.joinType);

const CONDITIONS: Partial<Record<FieldName, (draft: Draft) => boolean>> = {
  module: ({ kind }) => kind !== "table" && kind !== "rekey",
  fromValue: ({ from }) => from === "offset" || from === "time",
  outputSchema: ({ outputSubject, pinned }) => outputSubject === pinned?.subject,
  extraOutputs: ({ module }) => module !== undefined,
  callTime: ({ module }) => module !== undefined,
  memory: ({ module }) => module !== undefined,
  lateTopic: ({ kind }) => kind !== "transform" && kind !== "rekey",
  windowType: ({ kind }) => kind === "aggregate",
  size: (draft) => hasWindow(draft, "tumbling", "hopping", "sliding"),
  advance: (draft) => hasWindow(draft, "hopping"),
  gap: (draft) => hasWindow(draft, "session"),
  unit: (draft) => hasWindow(draft, "calendar"),
  timeZone: (draft) => hasWindow(draft, "calendar"),
  grace: (draft) => (draft.kind === "aggregate" ? draft.windowType !== "global" : hasJoin(draft, "stream-table", "stream-stream")),
  emit: ({ kind }) => kind === "aggregate",
  emitInterval: ({ kind, emit }) => kind === "aggregate" && emit === "interval",
  joinType: ({ kind }) => kind === "join",
  joinKind: ({ kind }) => kind === "join",
  joinWith: ({ kind }) => kind === "join",
  before: (draft) => hasJoin(draft, "stream-stream"),
  after: (draft) => hasJoin(draft, "stream-stream"),
  history: (draft) => draft.kind === "table" || hasJoin(draft, "stream-table"),
  countBy: ({ kind }) => kind === "table",
  newKey: ({ kind }) => kind === "rekey",
  rekeyField: ({ kind, newKey }) => kind === "rekey" && newKey === "field",
  timeField: ({ time }) => time === "field",
  idleAfter: ({ time }) => time !== "processing",
};

export function applies(draft: Draft, field: FieldName): boolean {
  return CONDITIONS[field]?.(draft) ?? true;
}

export function emitModes({ windowType }: Draft): Draft["emit"][] {
  return windowType === "global" ? ["update", "interval"] : ["update", "interval", "final"];
}

export function joinKinds({ joinType }: Draft): Draft["joinKind"][] {
  return joinType === "stream-table" ? ["inner", "left"] : ["inner", "left", "outer"];
}

/** Applies a change, and replaces the choices that it rules out. `modules` are the uploaded ones. */
export function changed(before: Draft, part: Partial<Draft>, modules: Module[]): Draft {
  const draft = { ...before, ...part };
  if (draft.kind !== before.kind) {
    draft.module = draft.kind === "join" ? undefined : modules.find((module) => kindOf(module) === draft.kind);
  }
  if (draft.module !== before.module) draft.config = declaredValues(draft.module?.parameters ?? [], draft.config);
  if (draft.from !== before.from) draft.fromValue = "";
  if (!emitModes(draft).includes(draft.emit)) draft.emit = "update";
  if (!joinKinds(draft).includes(draft.joinKind)) draft.joinKind = "inner";
  return draft;
}

/** The values to keep when the user selects another module. */
export function declaredValues(parameters: Parameter[], config: Config): Config {
  return Object.fromEntries(Object.entries(config).filter(([key]) => parameters.some(({ name }) => name === key)));
}

// The groups of fields in the deploy form.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { formatDuration, formatExactBytes } from "../format";
import { Field } from "../parts/Field";
import { NameList } from "../parts/Links";
import { ProblemNotice } from "../parts/Notice";
import { TimeInput } from "../parts/TimeInput";
import { fetchSubjects, useRegistry } from "../schemas/queries";
import "../styles/deploy.css";
import { DurationField, type FormProps, JsonField, SelectField, TextField, TopicField, useInputFields } from "./DeployControls";
import { applies, emitModes, type FieldName, joinKinds } from "./draft";
import { kindOf } from "./kinds";
import { ModuleOptions, ParameterFields } from "./Parameters";
import { modulesQuery } from "./queries";
import { CALL_TIME_MS_DEFAULT, isSet, MEMORY_BYTES_DEFAULT, serverName } from "./spec";

const TIME_ZONES = [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])];
const CREATED = "Created if it does not exist";

export function NewProcessorFields({ form }: FormProps) {
  return (
    <>
      <div className="form">
        <TextField form={form} field="name" label="Processor name" />
        <SelectField
          form={form}
          field="kind"
          label="Kind"
          options={{
            transform: ["transform", "A module filters, changes or routes each record"],
            aggregate: ["aggregate", "A module combines the records of each key and window"],
            join: ["join", "Pairs the records of two topics by key"],
            table: ["table", "Keeps the latest value of each key, and writes each change"],
            rekey: ["rekey", "Copies each record with a new key"],
          }}
        />
        <ModuleSelect form={form} />
        <TopicField form={form} field="input" label="Input topic" />
        <TopicField form={form} field="output" label="Output topic" hint={CREATED} />
      </div>
      {form.draft.kind !== "transform" && form.draft.kind !== "table" && (
        <div className="form">
          <WindowFields form={form} />
          <JoinFields form={form} />
          <EmitFields form={form} />
          <KeyField form={form} />
        </div>
      )}
    </>
  );
}

/** The fields that an edit sends without showing them. */
const FIXED: FieldName[] = ["size", "advance", "gap", "grace", "before", "after", "history"];

/** The fields that can change while the state is kept. */
export function EditableFields({ form }: FormProps) {
  const faults = FIXED.map((field) => serverName(form.draft, field)).filter((name) => form.errors.has(name));
  return (
    <>
      <p className="quiet">The state is kept. To change the kind, the input or another setting, deploy a new processor.</p>
      {faults.map((name) => (
        <ProblemNotice key={name} error={form.errors.get(name)} title={`The processor's ${name} is not accepted`} />
      ))}
      <div className="form">
        <ModuleSelect form={form} isWhole />
        <KeyField form={form} />
        <TopicField form={form} field="output" label="Output topic" hint={CREATED} />
        <UpdateInterval form={form} />
      </div>
    </>
  );
}

/** The fields under "More settings" that an edit can change. */
const FOLDED: FieldName[] = [
  "inputFormat",
  "topicPlugins",
  "outputSubject",
  "extraOutputs",
  "lateTopic",
  "guarantee",
  "callTime",
  "memory",
  "time",
  "idleAfter",
  "maxFuture",
  "allow",
];

/** The fields that have a default. They start folded unless one is set. */
export function MoreSettings({ form, isNew }: FormProps & { isNew: boolean }) {
  const { draft } = form;
  const [startsOpen] = useState(() => FOLDED.some((field) => isSet(draft, field)));

  return (
    <details open={startsOpen}>
      <summary>More settings</summary>
      <div className="form">
        {isNew && <InitialFields form={form} />}
        {/* The other kinds have values in their state. */}
        {(isNew || draft.kind === "transform" || draft.kind === "rekey") && <InputFormat form={form} />}
        <TopicPluginsField form={form} />
        <OutputFields form={form} />
        <DurationField form={form} field="callTime" label="Call time" placeholder={formatDuration(CALL_TIME_MS_DEFAULT)} hint="The CPU time of one call into the module" />
        <TextField form={form} field="memory" label="Memory" placeholder={formatExactBytes(MEMORY_BYTES_DEFAULT)} hint="The module's memory in each task" />
      </div>
      <TimeFields form={form} />
    </details>
  );
}

/** The optional fields that an edit cannot change. */
function InitialFields({ form }: FormProps) {
  return (
    <>
      <StartFields form={form} />
      <DurationField form={form} field="history" label="History" placeholder="none" hint="Order the table by event time, and keep this much of its past" />
      <DurationField form={form} field="grace" label="Grace period" placeholder="0" hint="How long to wait for late records" />
      <JsonField form={form} field="countBy" label="Count by" hint="Write the changes in the number of keys for each value of this JSON field" />
    </>
  );
}

function TopicPluginsField({ form }: FormProps) {
  const wasChosen = typeof form.draft.kept?.topic_plugins === "boolean";

  return (
    <SelectField
      form={form}
      field="topicPlugins"
      label="Topic plugins"
      options={{
        unset: ["ignore, with a warning", "The status warns if a topic has a serde or a partitioner"],
        true: ["apply", "The topics' serdes and partitioners apply, as in a pipeline"],
        false: ["ignore", "The processor reads and writes the stored bytes"],
      }}
      allowed={wasChosen ? ["true", "false"] : undefined}
    />
  );
}

interface ModuleSelectProps extends FormProps {
  isWhole?: boolean;
  /** Whether even a join needs a module. */
  isRequired?: boolean;
}

export function ModuleSelect({ form: { draft, errors, set }, isWhole, isRequired = false }: ModuleSelectProps) {
  const modules = useQuery(modulesQuery).data?.modules.filter((module) => kindOf(module) === draft.kind) ?? [];
  if (!applies(draft, "module")) return null;
  const isOptional = draft.kind === "join" && !isRequired;
  const absence = isOptional ? "Without a module, a result is the JSON array [left, right]" : "No module of this kind is uploaded";
  return (
    <Field label="Module" hint={draft.module?.doc ?? absence} error={errors.get("module")} isWhole={isWhole}>
      {(control) => (
        <select
          {...control}
          name="module"
          value={draft.module?.sha256 ?? ""}
          onChange={(event) => set({ module: modules.find(({ sha256 }) => sha256 === event.target.value) })}
        >
          {(isOptional || draft.module === undefined) && <option value="">none</option>}
          <ModuleOptions modules={modules} />
        </select>
      )}
    </Field>
  );
}

export function StartFields({ form }: FormProps) {
  const { draft, errors, set } = form;
  const Input = draft.from === "time" ? TimeInput : "input";
  return (
    <>
      <SelectField
        form={form}
        field="from"
        label="Start from"
        options={{ earliest: ["earliest"], latest: ["latest"], offset: ["an offset"], time: ["a time"] }}
      />
      {applies(draft, "fromValue") && (
        <Field label={draft.from === "offset" ? "Offset" : "Time (UTC)"} error={errors.get("from")}>
          {(control) => <Input {...control} value={draft.fromValue} onChange={(event) => set({ fromValue: event.target.value })} />}
        </Field>
      )}
    </>
  );
}

function InputFormat({ form }: FormProps) {
  return (
    <SelectField
      form={form}
      field="inputFormat"
      label="Input format"
      options={{ bytes: ["bytes", "Values are read without a schema"], schema: ["schema", "Values with a registered schema are read as JSON"] }}
    />
  );
}

function OutputSchemaFields({ form }: FormProps) {
  const { isKnown, isServed } = useRegistry();
  const { data } = useQuery({ queryKey: ["subjects", "all"], queryFn: ({ signal }) => fetchSubjects({}, signal), enabled: isKnown && isServed });
  return (
    <>
      <TextField
        form={form}
        field="outputSubject"
        label="Output subject"
        placeholder="none"
        hint="Its schema encodes the JSON results"
        suggestions={data?.subjects.map(({ name }) => name) ?? []}
      />
      <SelectField
        form={form}
        field="outputSchema"
        label="Output schema"
        options={{ pinned: [`keep id ${form.draft.pinned?.id}`], latest: ["the subject's latest"] }}
      />
    </>
  );
}

function OutputFields({ form }: FormProps) {
  return (
    <>
      <OutputSchemaFields form={form} />
      <TextField form={form} field="extraOutputs" label="Extra outputs" placeholder="none" hint="The module's outputs 1, 2 and so on, separated by commas" />
      <TopicField form={form} field="lateTopic" label="Late topic" placeholder="none" hint="Without it, late records are counted and dropped" />
      <SelectField
        form={form}
        field="guarantee"
        label="Guarantee"
        options={{
          exactly_once: ["exactly once", "Readers of committed records see each result once, even after a crash"],
          at_least_once: ["at least once", "After a crash, the latest results are written again"],
        }}
      />
    </>
  );
}

function WindowFields({ form }: FormProps) {
  return (
    <>
      <SelectField
        form={form}
        field="windowType"
        label="Window"
        options={{
          tumbling: ["tumbling", "Adjacent windows of one size"],
          hopping: ["hopping", "Windows of one size that can overlap"],
          sliding: ["sliding", "Windows that move with each record"],
          session: ["session", "A window ends after a pause"],
          calendar: ["calendar", "Days, weeks or months in a time zone"],
          global: ["global", "A running total for each key"],
        }}
      />
      <DurationField form={form} field="size" label="Size" hint="For example 30s, 15 min or 1h 30m" />
      <DurationField form={form} field="advance" label="Advance" hint="The time between window starts" />
      <DurationField form={form} field="gap" label="Gap" hint="The longest pause within a session" />
      <SelectField form={form} field="unit" label="Unit" options={{ day: ["day"], week: ["week", "From Monday"], month: ["month"] }} />
      <TextField form={form} field="timeZone" label="Time zone" hint="For example Europe/Berlin" suggestions={TIME_ZONES} />
    </>
  );
}

function EmitFields({ form }: FormProps) {
  return (
    <>
      <SelectField
        form={form}
        field="emit"
        label="Emit"
        options={{ update: ["every update"], interval: ["updates by interval"], final: ["one final result"] }}
        allowed={emitModes(form.draft)}
      />
      <UpdateInterval form={form} />
    </>
  );
}

function UpdateInterval({ form }: FormProps) {
  return <DurationField form={form} field="emitInterval" label="Update interval" hint="The time between two updates of a window" />;
}

function JoinFields({ form }: FormProps) {
  return (
    <>
      <TopicField form={form} field="joinWith" label="Right topic" hint="It needs as many partitions as the input" />
      <SelectField
        form={form}
        field="joinType"
        label="Join type"
        options={{
          "stream-table": ["stream-table", "Each input record looks up the right side's value"],
          "stream-stream": ["stream-stream", "Pairs records that are close in time"],
          "table-table": ["table-table", "Pairs the latest values whenever one changes"],
        }}
      />
      <SelectField
        form={form}
        field="joinKind"
        label="Without a partner"
        options={{ inner: ["no result (inner)"], left: ["keep left records (left)"], outer: ["keep all records (outer)"] }}
        allowed={joinKinds(form.draft)}
      />
      <DurationField form={form} field="before" label="Before" hint="How far a right record may be before its left partner" />
      <DurationField form={form} field="after" label="After" hint="How far a right record may be after its left partner" />
    </>
  );
}

function KeyField({ form }: FormProps) {
  return (
    <>
      <SelectField
        form={form}
        field="newKey"
        label="Partition by"
        options={{ field: ["a JSON field"], own: ["the record's own key", "Copies every record, tombstones included"] }}
      />
      <JsonField form={form} field="rekeyField" label="New key" hint="A JSON field, such as order.customer" />
    </>
  );
}

function TimeFields({ form }: FormProps) {
  return (
    <div className="form">
      <SelectField
        form={form}
        field="time"
        label="Time source"
        options={{
          record: ["the record's timestamp"],
          field: ["a JSON field"],
          append: ["the broker's append time", "The inputs need message.timestamp.type=LogAppendTime"],
          processing: ["the node's clock"],
        }}
      />
      <JsonField form={form} field="timeField" label="Time field" />
      <DurationField form={form} field="idleAfter" label="Idle timeout" placeholder="none" hint="After this long without a record, stream time follows the clock" />
      <DurationField
        form={form}
        field="maxFuture"
        label="Future event time limit"
        placeholder={applies(form.draft, "grace") ? "grace period + 1 min" : "1 min"}
        hint="Records that are further ahead when they arrive are rejected. Enter “none” for no limit."
      />
      <TextField
        form={form}
        field="allow"
        label="Allow"
        placeholder="nothing"
        hint="What is intended and therefore no fault: late, unmatched, without_key, without_value, rejected, split_keys, idle, mixed_state, misordered, repeated, event_time, loop"
      />
    </div>
  );
}

export function ModuleParameters({ form: { draft, errors, set } }: FormProps) {
  const fields = useInputFields(draft);
  if (draft.module === undefined || draft.module.parameters.length === 0) return null;
  return (
    <div className="form">
      <div className="whole wrap">
        <h3>Parameters of {draft.module.name}</h3>
        {fields !== undefined && (
          <span className="quiet">
            {fields.size === 0 ? "No JSON fields were found in the input." : "Fields of the input: "}
            <NameList names={[...fields.keys()]}>{(name) => <code>{name}</code>}</NameList>
          </span>
        )}
      </div>
      <ParameterFields
        parameters={draft.module.parameters}
        config={draft.config}
        errors={errors}
        fields={fields}
        onChange={(config) => set({ config })}
      />
    </div>
  );
}

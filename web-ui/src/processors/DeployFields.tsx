// The controls of the deploy form.
import { useQuery } from "@tanstack/react-query";
import { type ComponentProps, useId } from "react";
import { formatDuration } from "../format";
import { Field } from "../parts/Field";
import { NameList } from "../parts/Links";
import { ProblemNotice } from "../parts/Notice";
import { TimeInput } from "../parts/TimeInput";
import { topicsQuery } from "../topics/queries";
import { parseDuration } from "../units";
import { ModuleOptions, ParameterFields } from "./Parameters";
import { isDeployable, modulesQuery, topicFieldsQuery } from "./queries";
import { declaredValues, type Draft, type Errors, FIELD_NAMES } from "./spec";

interface FormProps {
  form: { draft: Draft; errors: Errors; set: (part: Partial<Draft>) => void };
}

export function NewProcessorFields({ form }: FormProps) {
  return (
    <>
      <div className="form">
        <TextField form={form} field="name" label="Processor name" />
        <ModuleSelect form={form} />
      </div>
      <TopicFields form={form} />
      <WindowFields form={form} />
    </>
  );
}

function ModuleSelect({ form: { draft, errors, set } }: FormProps) {
  const modules = useQuery(modulesQuery).data?.modules.filter(isDeployable) ?? [];
  const select = (digest: string) => {
    const module = modules.find(({ sha256 }) => sha256 === digest) ?? draft.module;
    set({ module, config: declaredValues(module.parameters, draft.config) });
  };
  return (
    <Field label="Module" hint={draft.module.doc} error={errors.get(FIELD_NAMES.module)}>
      {(control) => (
        <select {...control} value={draft.module.sha256} onChange={(event) => select(event.target.value)}>
          <ModuleOptions modules={modules} />
        </select>
      )}
    </Field>
  );
}

function TopicFields({ form }: FormProps) {
  const { draft, set } = form;
  const topics = useQuery(topicsQuery()).data?.topics.filter(({ internal }) => !internal);
  const topicList = useId();
  const FromInput = draft.from === "time" ? TimeInput : "input";
  return (
    <div className="form">
      <datalist id={topicList}>
        {topics?.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <TextField form={form} field="input" label="Input topic" list={topicList} />
      <SelectField
        form={{ ...form, set: (part) => set({ ...part, fromValue: "" }) }}
        field="from"
        label="Start from"
        options={{ earliest: "earliest", latest: "latest", offset: "an offset", time: "a time" }}
      />
      {(draft.from === "offset" || draft.from === "time") && (
        <Field label={draft.from === "offset" ? "Offset" : "Time (UTC)"}>
          {(control) => (
            <FromInput {...control} value={draft.fromValue} onChange={(event) => set({ fromValue: event.target.value })} />
          )}
        </Field>
      )}
      <TextField form={form} field="output" label="Output topic" list={topicList} hint="Created if it does not exist" />
    </div>
  );
}

function WindowFields({ form }: FormProps) {
  return (
    <div className="form">
      <SelectField form={form} field="windowType" label="Window" options={{ tumbling: "tumbling", hopping: "hopping" }} />
      <DurationField form={form} field="size" label="Size" hint="For example 30s, 15 min or 1h 30m" />
      {form.draft.windowType === "hopping" && (
        <DurationField form={form} field="advance" label="Advance" hint="The time between window starts" />
      )}
      <DurationField
        form={form}
        field="grace"
        label="Grace period"
        placeholder="0"
        hint="How long a window waits after its end"
      />
      <SelectField
        form={form}
        field="emit"
        label="Emit"
        options={{ update: "every update", interval: "updates by interval", final: "one final result" }}
      />
      <UpdateInterval form={form} />
      <FutureLimit form={form} />
    </div>
  );
}

function UpdateInterval({ form }: FormProps) {
  const hint = "The time between two updates of a window";
  return form.draft.emit === "interval" && <DurationField form={form} field="emitInterval" label="Update interval" hint={hint} />;
}

function FutureLimit({ form }: FormProps) {
  const hint = "Records further ahead of the clock are rejected. Enter “none” for no limit.";
  return (
    <DurationField form={form} field="maxFuture" label="Future event time limit" placeholder="grace period + 1 min" hint={hint} />
  );
}

/** The fields that can change while the state is kept. */
export function EditableFields({ form }: FormProps) {
  const fixed = ["name", "input", "from", "windowType", "size", "advance", "grace", "emit"] as const;
  const faults = fixed.map((field) => FIELD_NAMES[field]).filter((name) => form.errors.has(name));
  return (
    <>
      <p className="quiet">The state is kept. To change the input, the window or what is emitted, deploy a new processor.</p>
      {faults.map((name) => (
        <ProblemNotice key={name} error={form.errors.get(name)} title={`The processor's ${name} is not accepted`} />
      ))}
      <div className="form">
        <div className="whole">
          <ModuleSelect form={form} />
        </div>
        <TextField form={form} field="output" label="Output topic" hint="Created if it does not exist" />
        <UpdateInterval form={form} />
        <FutureLimit form={form} />
      </div>
    </>
  );
}

export function ModuleParameters({ form: { draft, errors, set } }: FormProps) {
  const exists = useQuery(topicsQuery()).data?.topics.some(({ name }) => name === draft.input) ?? false;
  const { data: fields } = useQuery({ ...topicFieldsQuery(draft.input), enabled: exists });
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

interface TextFieldProps extends FormProps, Pick<ComponentProps<"input">, "list" | "placeholder"> {
  field: "name" | "input" | "output" | "size" | "advance" | "grace" | "maxFuture" | "emitInterval";
  label: string;
  hint?: string;
}

function TextField({ form: { draft, errors, set }, field, label, hint, ...input }: TextFieldProps) {
  return (
    <Field label={label} hint={hint} error={errors.get(FIELD_NAMES[field])}>
      {(control) => (
        <input
          {...control}
          {...input}
          autoComplete="off"
          value={draft[field]}
          onChange={(event) => set({ [field]: event.target.value })}
        />
      )}
    </Field>
  );
}

/** Shows how the text is understood, such as `= 90 min` for `1.5h`. */
function DurationField(properties: TextFieldProps) {
  const text = properties.form.draft[properties.field];
  const millis = parseDuration(text);
  const meaning = millis === null ? text : formatDuration(millis);
  return <TextField {...properties} hint={meaning === text ? properties.hint : `= ${meaning}`} />;
}

type SelectName = "from" | "windowType" | "emit";

interface SelectFieldProps<Name extends SelectName> extends FormProps {
  field: Name;
  label: string;
  options: Record<Draft[Name], string>;
}

function SelectField<Name extends SelectName>({ form: { draft, errors, set }, field, label, options }: SelectFieldProps<Name>) {
  return (
    <Field label={label} error={errors.get(FIELD_NAMES[field])}>
      {(control) => (
        <select {...control} value={draft[field]} onChange={(event) => set({ [field]: event.target.value })}>
          {Object.entries<string>(options).map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

// The controls of the deploy form. Each is left out if its field does not apply to the draft.
import { useQuery } from "@tanstack/react-query";
import { useId } from "react";
import { formatDuration } from "../format";
import { Field } from "../parts/Field";
import { topicsQuery } from "../topics/queries";
import { parseDuration } from "../units";
import { applies, type Choices, type Draft, type TextName } from "./draft";
import { topicFieldsQuery } from "./queries";
import { type Errors, serverName } from "./spec";

export interface FormProps {
  form: { draft: Draft; errors: Errors; set: (part: Partial<Draft>) => void };
}

interface TextFieldProps extends FormProps {
  field: TextName;
  label: string;
  hint?: string;
  placeholder?: string;
  suggestions?: string[];
}

export function TextField({ form: { draft, errors, set }, field, label, hint, placeholder, suggestions }: TextFieldProps) {
  const list = useId();
  if (!applies(draft, field)) return null;
  const name = serverName(draft, field);
  return (
    <Field label={label} hint={hint} error={errors.get(name)}>
      {(control) => (
        <>
          <input
            {...control}
            name={name}
            list={suggestions && list}
            placeholder={placeholder}
            autoComplete="off"
            value={draft[field]}
            onChange={(event) => set({ [field]: event.target.value })}
          />
          {suggestions !== undefined && (
            <datalist id={list}>
              {suggestions.map((value) => (
                <option key={value} value={value} />
              ))}
            </datalist>
          )}
        </>
      )}
    </Field>
  );
}

/** Shows how the text is understood, such as `= 90 min` for `1.5h`. */
export function DurationField(properties: TextFieldProps) {
  const text = properties.form.draft[properties.field];
  const millis = parseDuration(text);
  const meaning = millis === null ? text : formatDuration(millis);
  return <TextField {...properties} hint={meaning === text ? properties.hint : `= ${meaning}`} />;
}

export function TopicField(properties: TextFieldProps) {
  const topics = useQuery(topicsQuery()).data?.topics ?? [];
  return <TextField {...properties} suggestions={topics.filter(({ internal }) => !internal).map(({ name }) => name)} />;
}

/** Names a JSON field of the input. */
export function JsonField(properties: TextFieldProps) {
  const fields = useInputFields(properties.form.draft);
  return <TextField {...properties} suggestions={[...(fields?.keys() ?? [])]} />;
}

export function useInputFields({ input, inputFormat, topicPlugins }: Draft): Map<string, string> | undefined {
  const exists = useQuery(topicsQuery()).data?.topics.some(({ name }) => name === input) ?? false;
  const plainFormat = topicPlugins === "true" ? "auto" : "text";
  return useQuery({ ...topicFieldsQuery(input, inputFormat === "schema" ? "schema" : plainFormat), enabled: exists }).data;
}

interface SelectFieldProps<Name extends keyof Choices> extends FormProps {
  field: Name;
  label: string;
  /** The text of each option, and optionally a hint that is shown while it is selected. */
  options: Record<Choices[Name], [text: string, hint?: string]>;
  /** By default, all options. */
  allowed?: Choices[Name][];
}

export function SelectField<Name extends keyof Choices>({ form, field, label, options, allowed }: SelectFieldProps<Name>) {
  const { draft, errors, set } = form;
  if (!applies(draft, field)) return null;
  const name = serverName(draft, field);
  const value = (draft as Choices)[field];
  // A choice with a value of its own, such as an offset, shows its error at that value.
  const hasValue = (field === "from" && applies(draft, "fromValue")) || (field === "time" && applies(draft, "timeField"));
  return (
    <Field label={label} hint={options[value][1]} error={hasValue ? undefined : errors.get(name)}>
      {(control) => (
        <select {...control} name={name} value={value} onChange={(event) => set({ [field]: event.target.value })}>
          {(allowed ?? (Object.keys(options) as Choices[Name][])).map((option) => (
            <option key={option} value={option}>
              {options[option][0]}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

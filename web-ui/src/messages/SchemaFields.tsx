// A form for the fields of a schema. It edits JSON text, so the user can switch between the two at any time.
import { useState } from "react";
import { jsonError, members } from "../json/text";
import { Check } from "../parts/Controls";
import { Field } from "../parts/Field";
import { editedText, withLineFeeds } from "./lineEnds";
import { emptyObject, jsonOfTyped, type Misfit, reasonAt, type SchemaField, typedOfJson, withMember } from "./schemaForm";

interface FieldProps {
  field: SchemaField;
  label: string;
  /** Empty for the whole key or value. */
  path: string;
  /** Valid JSON, or `undefined` if the field is left out. */
  json: string | undefined;
  misfit: Misfit | undefined;
  onChange: (json: string | undefined) => void;
}

export function SchemaFields(properties: FieldProps) {
  const { field, json } = properties;
  const isObject = field.kind === "object" && (json === undefined || json === "null" || json.startsWith("{"));
  if (isObject) return <ObjectFields {...properties} />;
  return field.kind === "json" || field.kind === "object" ? <JsonField {...properties} /> : <ScalarField {...properties} />;
}

function ObjectFields({ field, label, path, json, misfit, onChange }: FieldProps) {
  const isOptional = path !== "" && (field.nullable || !field.required);
  const isSet = json !== undefined && json !== "null";
  const object = isSet ? json : "{}";
  const values = members(object);
  const toggle = (sets: boolean) => onChange(sets ? emptyObject(field) : jsonOfTyped(field, ""));
  return (
    <fieldset className="whole schema-fields">
      <legend>{isOptional ? <Check label={label} checked={isSet} onChange={toggle} /> : label}</legend>
      {misfit?.path === path && path !== "" && <p className="bad">{misfit.reason}</p>}
      {(isSet || !isOptional) && (
        <div className="form">
          {field.fields.map((inner) => (
            <SchemaFields
              key={inner.name}
              field={inner}
              label={inner.name}
              path={path === "" ? inner.name : `${path}.${inner.name}`}
              json={values.get(inner.name)}
              misfit={misfit}
              onChange={(changed) => onChange(withMember(object, inner.name, changed))}
            />
          ))}
        </div>
      )}
    </fieldset>
  );
}

function hintOf({ type_name, required, nullable, doc }: SchemaField, path: string): string {
  return `${type_name}${path !== "" && (nullable || !required) ? ", optional" : ""}${doc ? `. ${doc}` : ""}`;
}

function ScalarField({ field, label, path, json, misfit, onChange }: FieldProps) {
  const typed = typedOfJson(json);
  // An input would remove the line breaks.
  const [Text] = useState<"input" | "textarea">(/[\r\n]/.test(typed) ? "textarea" : "input");
  const options = field.kind === "boolean" ? ["true", "false"] : field.symbols;
  // What the field stands for while it is empty.
  const placeholder = json ?? field.default ?? "";
  const change = ({ target }: { target: { value: string; selectionEnd?: number | null } }) =>
    onChange(jsonOfTyped(field, editedText(typed, target.value, target.selectionEnd ?? target.value.length)));
  return (
    <Field label={label} hint={hintOf(field, path)} error={reasonAt(misfit, path)}>
      {(control) =>
        options.length === 0 ? (
          <Text {...control} autoComplete="off" spellCheck={false} placeholder={typed === "" ? placeholder : undefined} value={withLineFeeds(typed)} onChange={change} />
        ) : (
          <select {...control} value={typed} onChange={change}>
            <option value="">{typed === "" && placeholder !== "" ? `(${placeholder})` : ""}</option>
            {[...new Set([...options, typed])].filter(Boolean).map((option) => (
              <option key={option} value={option}>
                {option}
              </option>
            ))}
          </select>
        )
      }
    </Field>
  );
}

/** For lists, maps and unions. Invalid text stays in the field, and keeps the form from being sent. */
function JsonField({ field, label, path, json, misfit, onChange }: FieldProps) {
  const [typed, setTyped] = useState(json ?? "");
  const errorOf = (text: string) => (text.trim() === "" ? null : jsonError(text));
  const change = ({ target }: { target: HTMLTextAreaElement }) => {
    const error = errorOf(target.value);
    setTyped(target.value);
    target.setCustomValidity(error ?? "");
    if (error === null) onChange(jsonOfTyped({ ...field, kind: "json" }, target.value.trim()));
  };
  return (
    <Field label={label} hint={`JSON: ${hintOf(field, path)}`} error={errorOf(typed) ?? reasonAt(misfit, path)} isWhole>
      {(control) => <textarea {...control} rows={2} spellCheck={false} placeholder={field.default ?? undefined} value={typed} onChange={change} />}
    </Field>
  );
}

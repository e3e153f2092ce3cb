// The key or the value in the produce form. With a schema, it can also be a form of the schema's fields.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import type { Payload } from "../api/records";
import { jsonError } from "../json/text";
import { Choice } from "../parts/Controls";
import { Field } from "../parts/Field";
import { Loading } from "../parts/Notice";
import { useRegistry } from "../schemas/queries";
import { editedText, withLineFeeds } from "./lineEnds";
import { SchemaFields } from "./SchemaFields";
import { misfitOf, reasonAt } from "./schemaForm";
import { fieldsQuery } from "./schemaQueries";

type View = Payload["kind"] | "form";

const PARTS = {
  key: { label: "Key", absent: "No key", rows: 1 },
  value: { label: "Value", absent: "Tombstone", rows: 5 },
};
const FORMATS = [
  ["json", "JSON"],
  ["text", "Text"],
  ["base64", "Base64"],
] as const;

export function payloadError({ kind, text }: Payload): string | null {
  return kind === "json" ? jsonError(text) : null;
}

interface PayloadFieldProps {
  part: "key" | "value";
  payload: Payload;
  /** The error of the last write. */
  error: unknown;
  onChange: (payload: Payload) => void;
}

export function PayloadField({ part, payload, error, onChange }: PayloadFieldProps) {
  const { label, absent, rows } = PARTS[part];
  const { kind, text, schema } = payload;
  const { isServed } = useRegistry();
  const { data: fields, isLoading, isPlaceholderData } = useQuery({ ...fieldsQuery(isServed ? schema : undefined), placeholderData: keepPreviousData });
  const [wantsForm, setWantsForm] = useState(true);
  // A worker and a deleted version have no form, and invalid JSON cannot be shown in one.
  const hasForm = fields !== undefined || isLoading;
  const isForm = hasForm && wantsForm && kind === "json" && (text.trim() === "" || jsonError(text) === null);
  const misfit = misfitOf(error, part);
  const choose = (view: View) => {
    setWantsForm(view === "form");
    onChange({ ...payload, kind: view === "form" ? "json" : view });
  };
  const type = (typed: string) => {
    setWantsForm(false);
    onChange({ ...payload, text: typed });
  };
  return (
    <div className="whole payload-field">
      {isForm && (fields === undefined || isPlaceholderData) && <Loading what="the fields" />}
      {isForm && fields !== undefined && !isPlaceholderData && (
        <SchemaFields
          key={schema?.message}
          field={fields.value}
          label={label}
          path=""
          json={text.trim() || undefined}
          misfit={misfit}
          onChange={(json = "") => onChange({ ...payload, text: json })}
        />
      )}
      {!isForm && (
        <Field label={label} error={(text === "" ? null : payloadError(payload)) ?? reasonAt(misfit, "")}>
          {(control) => (
            <textarea
              {...control}
              rows={rows}
              spellCheck={false}
              disabled={kind === "null"}
              value={kind === "null" ? "" : withLineFeeds(text)}
              onChange={({ target }) => type(editedText(text, target.value, target.selectionEnd))}
            />
          )}
        </Field>
      )}
      <Choice<View>
        label={`${label} format`}
        value={isForm ? "form" : kind}
        options={[...(hasForm ? [["form", "Form"] as const] : []), ...FORMATS, ["null", absent]]}
        onChange={choose}
      />
      {schema !== undefined && kind !== "null" && (
        <p className="footnote wrap">
          {kind === "json" ? `Encoded by version ${schema.version} of ${schema.subject}.` : "Written as it is, without the schema."}
        </p>
      )}
      {schema !== undefined && kind === "json" && fields !== undefined && fields.messages.length > 1 && (
        <Field label={`Protobuf message of the ${part}`}>
          {(control) => (
            <select
              {...control}
              value={schema.message ?? fields.messages[0]}
              onChange={({ target }) => onChange({ kind, text: isForm ? "{}" : text, schema: { ...schema, message: target.value } })}
            >
              {fields.messages.map((message) => (
                <option key={message}>{message}</option>
              ))}
            </select>
          )}
        </Field>
      )}
    </div>
  );
}

// The fields that choose key and time, and those that override how the server reads a file.
import { useState } from "react";
import { allColumns } from "../messages/columns";
import { Field } from "../parts/Field";
import type { Options, Preview } from "./requests";

export const FORMAT_NAMES: Record<string, string> = {
  csv: "CSV",
  json: "JSON",
  ndjson: "JSON Lines",
  lines: "Lines of text",
  form: "Form data",
  records: "Whole messages",
};

interface Override {
  /** The server's errors use this name. */
  name: keyof Options;
  label: string;
  hint?: string;
  /** What applies if the field is empty. By default, the server's guess. */
  unset?: string;
  /** Labels by value. Without them, the value is typed. */
  choices?: Record<string, string>;
}

const BY_SCHEMA = { schema: "By the topic's schema" };
const OVERRIDES: Override[] = [
  { name: "format", label: "Format", choices: FORMAT_NAMES },
  { name: "separator", label: "Separator", hint: "one character, or tab" },
  { name: "decimal", label: "Decimal mark", choices: { ".": "Point: 19.99", ",": "Comma: 19,99" } },
  { name: "encoding", label: "Encoding", hint: "such as windows-1252" },
  { name: "header", label: "Header line", hint: "its number, or none" },
  { name: "items", label: "Array in a JSON object", hint: "such as features", unset: "None" },
  { name: "time_format", label: "Time format", hint: "dmy, mdy, s, ms or a pattern such as %Y%m%d" },
  { name: "time_zone", label: "Time zone", hint: "such as Europe/Berlin", unset: "UTC" },
  { name: "key_format", label: "Stored keys", choices: BY_SCHEMA, unset: "Without a schema" },
  { name: "value_format", label: "Stored values", choices: BY_SCHEMA, unset: "Without a schema" },
];

interface OptionsProps {
  options: Options;
  onChange: (part: Options) => void;
}

export function KeyAndTime({ preview: { found, rows }, options, onChange }: OptionsProps & { preview: Preview }) {
  const names = [...found.columns.map(({ name }) => name), ...allColumns(rows, null).map(({ path }) => path)];
  if (names.length === 0) return null;

  const times = found.columns.filter((column) => column.is_time).map(({ name }) => name);
  const timeHint = options.time === undefined && times.length > 0 ? `“${times[0]}” looks like a time. Choose it to get totals by day.` : undefined;

  const picker = (option: "key" | "time", label: string, unset: string, hint: string, columns: string[]) => (
    <Field label={label} hint={hint}>
      {(control) => (
        <select {...control} value={options[option] ?? ""} onChange={({ target }) => onChange({ [option]: target.value || undefined })}>
          <option value="">{unset}</option>
          {[...new Set(columns)].map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      )}
    </Field>
  );

  return (
    <div className="form">
      {picker("key", "Key", "No key", "Pipelines group by the key.", names)}
      {picker("time", "Time", "The time of the import", timeHint ?? "Windows and retention go by this time.", [...times, ...names])}
    </div>
  );
}

/** Unfolds by itself once it `isNeeded`, and then stays open, so that a field does not vanish while it is typed in. */
export function ReadingOptions({ options, isNeeded, onChange }: OptionsProps & { isNeeded: boolean }) {
  const [wasNeeded, setWasNeeded] = useState(isNeeded);
  if (isNeeded && !wasNeeded) setWasNeeded(true);

  return (
    <details open={wasNeeded}>
      <summary>More options{options.value_format === "schema" && ". Values are encoded by the topic's schema."}</summary>
      <div className="form overrides">
        {OVERRIDES.map((override) => (
          <OverrideField key={override.name} override={override} options={options} onChange={onChange} />
        ))}
      </div>
    </details>
  );
}

function OverrideField({ override: { name, label, hint, unset = "Automatic", choices }, options, onChange }: OptionsProps & { override: Override }) {
  const binding = {
    value: options[name] ?? "",
    onChange: ({ target }: { target: { value: string } }) => onChange({ [name]: target.value || undefined }),
  };

  return (
    <Field label={label} hint={hint === undefined ? name : `${name}: ${hint}`}>
      {(control) =>
        choices === undefined ? (
          <input {...control} {...binding} autoComplete="off" spellCheck={false} placeholder={unset} />
        ) : (
          <select {...control} {...binding}>
            {Object.entries({ "": unset, ...choices }).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        )
      }
    </Field>
  );
}

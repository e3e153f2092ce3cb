// Edits one configuration key. A change that deletes messages must be confirmed.
import { type FormEvent, useEffect, useRef, useState } from "react";
import { api, responseBody } from "../api/client";
import { Check } from "../parts/Controls";
import { Field } from "../parts/Field";
import { Note, ProblemNotice } from "../parts/Notice";
import { type Config, isOverride, lossOf, measureOf, readableValue, storedValue } from "./configs";
import { useTopicChange } from "./queries";

export function ConfigEditor({ topic, config, onClose }: { topic: string; config: Config; onClose: () => void }) {
  const { name } = config;
  const [text, setText] = useState(readableValue(name, config.value ?? ""));
  const [usesDefault, setUsesDefault] = useState(false);
  const [acceptedLoss, setAcceptedLoss] = useState<string | null>(null);
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector<HTMLElement>("input, select")?.focus(), []);

  const next = usesDefault ? (config.default ?? undefined) : storedValue(name, text);
  const loss = next === null ? null : lossOf(name, config.value ?? "", next);
  const body = { configs: { [name]: usesDefault ? null : next } };
  const saving = useTopicChange(topic, () => responseBody(api.PATCH("/api/v1/topics/{topic}/configs", { params: { path: { topic } }, body })));
  const canSave = next !== null && (loss === null || loss === acceptedLoss) && !saving.isPending;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (canSave) saving.mutate(undefined, { onSuccess: onClose });
  };
  return (
    // oxlint-disable-next-line jsx-a11y/no-noninteractive-element-interactions -- Esc comes from the controls inside.
    <form ref={form} className="editor" onSubmit={submit} onKeyDown={({ key }) => key === "Escape" && onClose()}>
      <ValueField config={config} text={usesDefault ? readableValue(name, next ?? "") : text} disabled={usesDefault} onChange={setText} />
      {isOverride(config) && <Check label="Use the default" checked={usesDefault} onChange={setUsesDefault} />}
      {loss !== null && (
        <Note tone="warn">
          <Check
            label={`Allow the broker to delete ${loss}`}
            checked={loss === acceptedLoss}
            onChange={(checked) => setAcceptedLoss(checked ? loss : null)}
          />
        </Note>
      )}
      {saving.isError && <ProblemNotice error={saving.error} title={`Could not change ${name}`} />}
      <div className="controls">
        <button type="submit" className="button primary" disabled={!canSave}>
          Save
        </button>
        <button type="button" className="button" onClick={onClose}>
          Cancel
        </button>
      </div>
    </form>
  );
}

interface ValueFieldProps {
  config: Config;
  text: string;
  disabled: boolean;
  onChange: (text: string) => void;
}

function ValueField({ config, text, disabled, onChange }: ValueFieldProps) {
  const stored = storedValue(config.name, text);
  const error = stored === null && !disabled ? `Enter ${measureOf(config.name)?.example}.` : null;
  const options = config.type === "BOOLEAN" ? ["true", "false"] : (config.allowed_values ?? []);
  return (
    <Field label="New value" hint={hintOf(config, stored)} error={error}>
      {(control) =>
        options.length > 0 && config.type !== "LIST" ? (
          <select {...control} disabled={disabled} value={text} onChange={(event) => onChange(event.target.value)}>
            {options.map((option) => (
              <option key={option}>{option}</option>
            ))}
          </select>
        ) : (
          <input {...control} disabled={disabled} autoComplete="off" value={text} onChange={(event) => onChange(event.target.value)} />
        )
      }
    </Field>
  );
}

function hintOf({ name, type, allowed_values, minimum, maximum, default: fallback }: Config, stored: string | null): string {
  const bound = (label: string, limit?: number | null) =>
    typeof limit === "number" && limit > 0 && limit <= Number.MAX_SAFE_INTEGER && `${label}: ${readableValue(name, String(limit))}.`;
  const sentences = [
    measureOf(name) && stored !== null && `Stored as ${stored} (${readableValue(name, stored)}).`,
    type === "LIST" && allowed_values && `A comma-separated list of: ${allowed_values.join(", ")}.`,
    bound("Minimum", minimum),
    bound("Maximum", maximum),
    fallback && `Default: ${readableValue(name, fallback)}.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

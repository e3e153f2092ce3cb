// The fields that the forms for rights share, and the dialog that shows a new secret.
import type { ReactNode } from "react";
import { Choice } from "../parts/Controls";
import { CopyButton } from "../parts/Copy";
import { Dialog } from "../parts/Dialog";
import { Field } from "../parts/Field";
import type { RightsDraft } from "./rights";

const ROLES = [
  ["consume", "Consume"],
  ["produce", "Produce"],
  ["other", "Other"],
] as const;
const OPERATIONS = ["Describe", "Read", "Write", "Create", "Delete", "Alter", "DescribeConfigs", "AlterConfigs", "ClusterAction", "IdempotentWrite", "All"];
const RESOURCE_TYPES = ["topic", "group", "transactional-id", "cluster"];
const PREFIX_HINT = "A * at the end makes the name a prefix.";

interface TextFieldProps {
  label: string;
  hint?: string;
  isOptional?: boolean;
  value: string;
  onChange: (value: string) => void;
}

export function TextField({ label, hint, isOptional = false, value, onChange }: TextFieldProps) {
  return (
    <Field label={label} hint={hint}>
      {(control) => (
        <input {...control} required={!isOptional} autoComplete="off" autoCapitalize="none" value={value} onChange={(event) => onChange(event.target.value)} />
      )}
    </Field>
  );
}

export function SelectField({ label, options, value, onChange }: Omit<TextFieldProps, "hint"> & { options: readonly string[] }) {
  return (
    <Field label={label}>
      {(control) => (
        <select {...control} value={value} onChange={(event) => onChange(event.target.value)}>
          {options.map((option) => (
            <option key={option}>{option}</option>
          ))}
        </select>
      )}
    </Field>
  );
}

export function RightsFields({ draft, onChange }: { draft: RightsDraft; onChange: (draft: RightsDraft) => void }) {
  const bind = (name: Exclude<keyof RightsDraft, "role">) => ({ value: draft[name], onChange: (value: string) => onChange({ ...draft, [name]: value }) });
  return (
    <>
      <div className="whole">
        <Choice label="Purpose" value={draft.role} options={ROLES} onChange={(role) => onChange({ ...draft, role })} />
      </div>
      {draft.role !== "other" && <TextField label="Topic" hint={PREFIX_HINT} {...bind("topic")} />}
      {draft.role === "consume" && <TextField label="Group" hint="Empty for a reader without a group." isOptional {...bind("group")} />}
      {draft.role === "produce" && (
        <TextField label="Transactional id" hint="Empty for a producer without transactions." isOptional {...bind("transactionalId")} />
      )}
      {draft.role === "other" && (
        <>
          <SelectField label="Operation" options={OPERATIONS} {...bind("operation")} />
          <SelectField label="Resource type" options={RESOURCE_TYPES} {...bind("resourceType")} />
          {draft.resourceType !== "cluster" && <TextField label="Resource name" hint={PREFIX_HINT} {...bind("name")} />}
        </>
      )}
    </>
  );
}

export function SecretDialog({ title, secret, onClose, children }: { title: string; secret: string; onClose: () => void; children: ReactNode }) {
  return (
    <Dialog title={title} onClose={onClose}>
      <p>{children} Copy it now, because it is not shown again.</p>
      <pre data-secret>{secret}</pre>
      <div className="controls">
        <CopyButton text={secret} />
      </div>
    </Dialog>
  );
}

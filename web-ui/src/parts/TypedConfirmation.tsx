// Confirms a permanent deletion by asking the user to type the name.
import { type FormEvent, type ReactNode, useState } from "react";
import { Dialog, DialogButtons } from "./Dialog";
import { Field } from "./Field";
import { ProblemNotice } from "./Notice";

interface TypedConfirmationProps {
  title: string;
  name: string;
  action: string;
  failure: string;
  error: unknown;
  isPending: boolean;
  /** False while the dialog does not yet show what would be lost. */
  isReady?: boolean;
  onConfirm: () => void;
  onClose: () => void;
  /** One paragraph that says what is lost. */
  children: ReactNode;
  details?: ReactNode;
}

export function TypedConfirmation(properties: TypedConfirmationProps) {
  const { title, name, action, failure, error, isPending, isReady = true, onConfirm, onClose, children, details } = properties;
  const [typed, setTyped] = useState("");
  const canConfirm = typed === name && isReady && !isPending;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (canConfirm) onConfirm();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        <p>{children}</p>
        {details}
        <Field label={`Type ${name} to confirm`}>
          {(control) => (
            <input {...control} autoComplete="off" value={typed} onChange={(event) => setTyped(event.target.value)} />
          )}
        </Field>
        {error !== null && error !== undefined && <ProblemNotice error={error} title={failure} />}
        <DialogButtons>
          <button type="submit" className="button danger" disabled={!canConfirm}>
            {action}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

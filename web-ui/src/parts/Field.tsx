// A form control with its label, hint and error, linked for screen readers.
import { type ReactNode, useId } from "react";

interface ControlProps {
  id: string;
  "aria-describedby"?: string;
  "aria-invalid"?: boolean;
}

interface FieldProps {
  label: string;
  hint?: ReactNode;
  /** Replaces the hint. */
  error?: string | null;
  /** Takes a whole row of a `.form`. */
  isWhole?: boolean;
  children: (control: ControlProps) => ReactNode;
}

export function Field({ label, hint, error, isWhole = false, children }: FieldProps) {
  const id = useId();
  const hasError = error !== null && error !== undefined;
  const description = error ?? hint;
  const descriptionId = description === undefined ? undefined : `${id}-description`;
  return (
    <div className={isWhole ? "entry whole" : "entry"}>
      <label htmlFor={id}>{label}</label>
      {children({ id, "aria-describedby": descriptionId, "aria-invalid": hasError || undefined })}
      {description !== undefined && (
        <small id={descriptionId} role={hasError ? "alert" : undefined}>
          {description}
        </small>
      )}
    </div>
  );
}

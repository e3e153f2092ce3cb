// Controls that filter a list or select a view.
import { type ReactNode, useEffect, useId, useRef } from "react";
import { Icon } from "./Icon";

interface FindProps {
  label: string;
  value: string | undefined;
  /** Gets `undefined` for empty text, which removes a query parameter. */
  onChange: (value: string | undefined) => void;
}

/** The filter that the `/` key focuses. */
export function Find({ label, value = "", onChange }: FindProps) {
  const input = useRef<HTMLInputElement>(null);
  // The URL follows a keystroke with a delay. Writing it back while the user types would lose characters.
  useEffect(() => {
    if (input.current !== null && input.current !== document.activeElement) input.current.value = value;
  }, [value]);
  return (
    <label className="find">
      <Icon name="find" />
      <input
        ref={input}
        type="search"
        data-filter
        aria-label={label}
        placeholder={label}
        onChange={(event) => onChange(event.target.value || undefined)}
      />
      <kbd aria-hidden="true">/</kbd>
    </label>
  );
}

interface ChoiceProps<Value> {
  label: string;
  value: Value;
  options: readonly (readonly [value: Value, label: ReactNode])[];
  onChange: (value: Value) => void;
}

/** Two to five options. Use a select for more. */
export function Choice<Value extends string | undefined>({ label, value, options, onChange }: ChoiceProps<Value>) {
  const name = useId();
  return (
    <fieldset className="choice">
      <legend className="hidden">{label}</legend>
      {options.map(([option, text]) => (
        <label key={option ?? ""}>
          <input type="radio" name={name} checked={option === value} onChange={() => onChange(option)} />
          {text}
        </label>
      ))}
    </fieldset>
  );
}

export function Check({ label, checked, onChange }: { label: string; checked: boolean; onChange: (checked: boolean) => void }) {
  return (
    <label className="check">
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.target.checked)} />
      {label}
    </label>
  );
}

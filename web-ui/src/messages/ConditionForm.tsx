// The input for a CEL condition, with a short reference.
import { type FormEvent, Fragment, useEffect, useRef, useState } from "react";
import { useMessagesRoute } from "./route";
import { FIRST_PAGE } from "./search";

const EXAMPLES = [
  ["Fields of a JSON value", 'value.amount > 100 && value.status in ["paid", "sent"]'],
  ["An optional field", 'has(value.reason) && value.reason != ""'],
  ["Elements of an array", "value.items.exists(item, item.count > 1)"],
  ["The value as text", 'value_text.contains("timeout")'],
  ["The key", 'key.startsWith("c-")'],
  ["A header", 'headers["source"] == "web"'],
  ["The timestamp", 'timestamp < timestamp("2026-01-31T10:00:00Z")'],
  ["Tombstones", "value == null"],
] as const;

export function ConditionForm({ onRemove }: { onRemove: () => void }) {
  const { search, change } = useMessagesRoute();
  const input = useRef<HTMLInputElement>(null);
  const [{ text, applied }, setDraft] = useState({ text: search.filter ?? "", applied: search.filter });
  if (applied !== search.filter) setDraft({ text: search.filter ?? "", applied: search.filter });
  const [showsHelp, setShowsHelp] = useState(false);
  // An empty form has replaced the button that had the focus.
  useEffect(() => {
    if (input.current?.value === "") input.current.focus();
  }, []);

  const edit = (edited: string) => {
    setDraft({ text: edited, applied });
    input.current?.focus();
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    setShowsHelp(false);
    change({ ...FIRST_PAGE, filter: text.trim() || undefined });
  };
  const remove = () => {
    if (applied !== undefined) change({ ...FIRST_PAGE, filter: undefined });
    onRemove();
  };
  return (
    <>
      <form className="controls condition" onSubmit={submit}>
        <label className="field">
          Condition
          <input
            ref={input}
            className="mono"
            placeholder="value.amount > 100"
            autoCapitalize="off"
            spellCheck={false}
            value={text}
            onChange={(event) => edit(event.target.value)}
          />
        </label>
        <button type="submit" className="button primary">
          Apply
        </button>
        <button type="button" className="button bare" aria-expanded={showsHelp} onClick={() => setShowsHelp(!showsHelp)}>
          Examples
        </button>
        <button type="button" className="button bare" aria-label="Remove the condition" onClick={remove}>
          Remove
        </button>
      </form>
      {showsHelp && <ConditionHelp onChoose={edit} />}
    </>
  );
}

function ConditionHelp({ onChoose }: { onChoose: (example: string) => void }) {
  return (
    <div className="condition-help">
      <p>A condition is an expression in the Common Expression Language (CEL). Select an example to edit it.</p>
      <dl className="facts">
        {EXAMPLES.map(([subject, example]) => (
          <Fragment key={subject}>
            <dt>{subject}</dt>
            <dd>
              <button type="button" className="mono" onClick={() => onChoose(example)}>
                {example}
              </button>
            </dd>
          </Fragment>
        ))}
      </dl>
      <p className="quiet">
        Other variables: <code>key_json</code>, <code>partition</code>, <code>offset</code>, <code>timestamp_ms</code> and{" "}
        <code>size</code> in bytes.
      </p>
    </div>
  );
}

// A list of faults, each with its cause, its remedy and one action.
import type { ReactNode } from "react";
import { formatQuantity } from "../format";
import { Mark } from "./Mark";

export interface TodoItem {
  code: string;
  severity: keyof typeof TONES;
  title: string;
  /** Commands are between backticks. */
  text: string;
  action?: ReactNode;
}

const TONES = { critical: "bad", warning: "warn", recovering: "mend" } as const;
const OPEN_ITEMS_MAX = 6;

export function Todo({ items }: { items: TodoItem[] }) {
  if (items.length === 0) return null;
  const rest = items.slice(OPEN_ITEMS_MAX);
  return (
    <div className="todo">
      <ul aria-label="Faults">{items.slice(0, OPEN_ITEMS_MAX).map(item)}</ul>
      {rest.length > 0 && (
        <details>
          <summary>{formatQuantity(rest.length, "more fault")}</summary>
          <ul>{rest.map(item)}</ul>
        </details>
      )}
    </div>
  );
}

function item({ code, severity, title, text, action }: TodoItem, index: number) {
  return (
    <li key={index} data-fault={code}>
      <Mark tone={TONES[severity]} />
      <div>
        <h2>
          <span className="hidden">{severity}: </span>
          {title}
        </h2>
        <p>{withCode(text)}</p>
      </div>
      {action}
    </li>
  );
}

/** Shows the parts of a server's text that are between backticks as code. A backtick without a partner stays. */
export function withCode(text: string): ReactNode {
  return text.split(/`([^`]+)`/).map(textPart);
}

function textPart(text: string, index: number) {
  return index % 2 === 0 ? text : <code key={index}>{text}</code>;
}

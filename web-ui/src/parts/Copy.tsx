// A button that copies text, and the first steps that an empty page offers.
import { type ReactNode, useState } from "react";
import { copyText } from "./clipboard";
import { Icon } from "./Icon";

interface CopyButtonProps {
  text: string | (() => string);
  /** The accessible name, if the visible text does not say what is copied. */
  label?: string;
  isBare?: boolean;
  children?: string;
}

export function CopyButton({ text, label, isBare = false, children = "Copy" }: CopyButtonProps) {
  const [isCopied, setCopied] = useState(false);
  const copy = () => {
    copyText(typeof text === "string" ? text : text());
    setCopied(true);
  };
  return (
    <button
      type="button"
      className={isBare ? "button bare" : "button"}
      aria-label={label ?? children}
      onClick={copy}
      onBlur={() => setCopied(false)}
    >
      <Icon name="copy" />
      {/* Both texts take space, so that the next button does not move away during a click. */}
      <span className="swap" aria-live="polite">
        <span aria-hidden={isCopied}>{children}</span>
        <span aria-hidden={!isCopied} className="good">
          Copied
        </span>
      </span>
    </button>
  );
}

export interface Start {
  title: string;
  text: ReactNode;
  /** Quote the names in it with `shellWord`. */
  command?: string;
  action?: ReactNode;
}

export function Starts({ starts }: { starts: Start[] }) {
  return (
    <ol className="starts">
      {starts.map(({ title, text, command, action }) => (
        <li key={title}>
          <div>
            <h2>{title}</h2>
            <p>{text}</p>
          </div>
          {command !== undefined && (
            <>
              <pre>{command}</pre>
              <CopyButton text={command} label={`Copy: ${title}`} />
            </>
          )}
          {action}
        </li>
      ))}
    </ol>
  );
}

/** Quotes text so that a POSIX shell reads it as one literal word. */
export function shellWord(text: string): string {
  return /^[\w.,:/@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

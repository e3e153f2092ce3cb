// Displays a key or value, either on one line or in full.
import { useState } from "react";
import type { Payload } from "../api/records";
import { compact, pretty } from "../json/text";
import { copyText } from "../parts/clipboard";
import { formatCount } from "../time";
import styles from "./Messages.module.css";

const LINE_CHARS_MAX = 300;
/** Longer payloads are truncated until the user expands them. */
const PREVIEW_CHARS_MAX = 20 * 1024;

export function PayloadLine({ payload, isValue = false }: { payload: Payload; isValue?: boolean }) {
  if (payload.kind === "null") return <span className={styles.none}>{isValue ? "tombstone" : "no key"}</span>;
  if (payload.text === "") return <span className={styles.none}>empty</span>;
  const begin = payload.text.slice(0, LINE_CHARS_MAX);
  return <>{payload.kind === "json" && payload.text.length <= LINE_CHARS_MAX ? compact(begin) : begin}</>;
}

export function PayloadBlock({ payload, name }: { payload: Payload; name: string }) {
  const [isExpanded, setExpanded] = useState(false);
  if (payload.kind === "null") {
    return <p className={styles.none}>{name === "Value" ? "null (tombstone: deletes the key in a compacted topic)" : "null (no key)"}</p>;
  }
  const isTruncated = !isExpanded && payload.text.length > PREVIEW_CHARS_MAX;
  const text = isTruncated ? payload.text.slice(0, PREVIEW_CHARS_MAX) : payload.text;
  return (
    <>
      <p className="row center">
        <span className="badge">{payload.kind}</span>
        {payload.decodeError !== undefined && <span className="quiet">{payload.decodeError}</span>}
        <button
          type="button"
          className="push"
          aria-label={`Copy ${name.toLowerCase()}`}
          onClick={() => copyText(payload.text)}
        >
          Copy
        </button>
      </p>
      <pre data-payload={name.toLowerCase()} tabIndex={0} aria-label={name}>
        {payload.kind === "json" && !isTruncated ? pretty(text) : text}
      </pre>
      {isTruncated && (
        <button type="button" onClick={() => setExpanded(true)}>
          Show all {formatCount(payload.text.length)} characters
        </button>
      )}
    </>
  );
}

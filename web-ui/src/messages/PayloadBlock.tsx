// The key or value of the open message.
import { useMemo, useState } from "react";
import { bytesOfBase64, type Payload } from "../api/records";
import { formatCount, formatQuantity } from "../format";
import { pretty } from "../json/text";
import { CopyButton } from "../parts/Copy";
import { SubjectLink } from "../schemas/SubjectLink";
import { hexDump } from "./hex";
import { ColoredJson, ExactText } from "./PayloadText";

/** Longer text is cut off until the user expands it, and is then shown without colors. */
const PREVIEW_CHARS_MAX = 20 * 1024;

const KINDS = { json: "JSON", text: "text", base64: "base64" };
const PARTS = {
  key: { title: "Key", absent: "null (no key)" },
  value: { title: "Value", absent: "null (tombstone: deletes the key in a compacted topic)" },
};

interface PayloadBlockProps {
  name: "key" | "value";
  payload: Payload;
  /** The stored bytes in base64, once they are loaded. */
  stored: string | undefined;
  hit: RegExp | null;
}

export function PayloadBlock({ name, payload, stored, hit }: PayloadBlockProps) {
  const [isExpanded, setExpanded] = useState(false);
  const [isHex, setHex] = useState(false);
  const bytes = useMemo(() => (stored === undefined ? null : bytesOfBase64(stored)), [stored]);
  const whole = useMemo(() => {
    if (isHex && bytes !== null) return hexDump(bytes);
    return payload.kind === "json" ? pretty(payload.text) : payload.text;
  }, [payload, bytes, isHex]);
  const text = isExpanded ? whole : whole.slice(0, PREVIEW_CHARS_MAX);
  const isColored = payload.kind === "json" && !isHex && text.length <= PREVIEW_CHARS_MAX;

  if (payload.kind === "null") {
    return (
      <div className="part">
        <h3>{PARTS[name].title}</h3>
        <span className="quiet">{PARTS[name].absent}</span>
      </div>
    );
  }
  return (
    <>
      <div className="part">
        <h3>{PARTS[name].title}</h3>
        <span className="quiet">
          {KINDS[payload.kind]}
          {bytes !== null && `, ${formatQuantity(bytes.length, "byte")}`}
        </span>
        <button
          type="button"
          className="button bare"
          aria-label={`Hex ${name}`}
          aria-pressed={isHex}
          onClick={() => setHex(!isHex)}
        >
          Hex
        </button>
        <CopyButton text={payload.text} label={`Copy ${name}`} isBare />
      </div>
      {payload.schema !== undefined && (
        <p className="quiet wrap">
          Decoded by <SubjectLink subject={payload.schema.subject} version={payload.schema.version} />
          {payload.schema.message !== undefined && `, as ${payload.schema.message}`}
        </p>
      )}
      {payload.decodeError !== undefined && <p className="warn">Not decoded: {payload.decodeError}</p>}
      <pre data-payload={name}>
        {isColored ? <ColoredJson text={text} hit={hit} /> : <ExactText text={text} hit={isHex || payload.kind === "base64" ? null : hit} isBlock />}
      </pre>
      {text.length < whole.length && (
        <button type="button" className="button" onClick={() => setExpanded(true)}>
          Show all {formatCount(whole.length)} characters
        </button>
      )}
    </>
  );
}

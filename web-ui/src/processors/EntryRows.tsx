// A table of keys and values: the entries of a store, or the records of a test.
import type { ReactNode } from "react";
import type { Payload } from "../api/records";
import { formatCount } from "../format";
import { wrappingParts } from "../json/text";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import type { Entry } from "./entries";

/** A longer key or value is folded. */
const CHARS_MAX = 200;

interface EntryRowsProps<Row extends Entry> {
  label: string;
  entries: Row[];
  hasInclusiveEnds: boolean;
  columns?: Column<Row>[];
  below?: (row: Row) => ReactNode;
}

export function EntryRows<Row extends Entry>({ label, entries, hasInclusiveEnds, columns, below }: EntryRowsProps<Row>) {
  const isWindowed = entries.some(({ windowStart }) => windowStart !== null);
  const isTimed = !isWindowed && entries.some(({ timestamp }) => timestamp !== null);
  const time = (header: string, field: "windowStart" | "windowEnd" | "timestamp", before?: string): Column<Row> => ({
    header,
    before,
    className: "fit under",
    cell: ({ [field]: millis }: Entry) => (millis === null ? "–" : <Time millis={millis} />),
  });
  const endHeader = hasInclusiveEnds ? "Window end (inclusive)" : "Window end";
  return (
    <Rows
      label={label}
      columns={[
        { header: "Key", className: "w15 mono wrap", cell: ({ key }) => <Folded payload={key} /> },
        ...(isWindowed ? [time("Window start", "windowStart", "From"), time(endHeader, "windowEnd", "to")] : []),
        ...(isTimed ? [time("Time", "timestamp")] : []),
        { header: "Value", className: "full mono wrap", cell: ({ value }) => <Folded payload={value} /> },
        ...(columns ?? []),
      ]}
      rows={entries}
      rowKey={({ index }) => index}
      marks={({ key }) => ({ "data-entry": key.text })}
      below={below}
    />
  );
}

export function Folded({ payload: { kind, text } }: { payload: Payload }) {
  if (text === "") return <i className="quiet">{kind === "null" ? "null" : "empty"}</i>;
  return (
    <>
      {kind === "base64" && <i className="quiet">base64 </i>}
      {text.length <= CHARS_MAX ? (
        unbroken(text)
      ) : (
        <details className="folded">
          <summary>
            <span>{unbroken(text.slice(0, CHARS_MAX))}… </span>
            <i className="quiet">{formatCount(text.length)} characters</i>
          </summary>
          {unbroken(text)}
        </details>
      )}
    </>
  );
}

function unbroken(text: string): ReactNode {
  return wrappingParts(text).map(partOf);
}

function partOf(text: string, index: number) {
  return index % 2 === 0 ? text : <span key={index} className="unbroken">{text}</span>;
}

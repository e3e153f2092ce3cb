// A short table of records that fits half of a page.
import type { ReactNode } from "react";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import { Folded } from "../processors/EntryRows";
import type { Millis } from "../time";

export interface ShownRecord {
  id: string | number;
  key: string | null;
  value: string | null;
  /** The start of its window, or else its time. */
  start: Millis | null;
}

interface RecordRowsProps<Row> {
  label: string;
  rows: Row[];
  isWindowed: boolean;
  below?: (row: Row) => ReactNode;
}

/** A longer value does not fit beside the key and the time, so the values get lines of their own. */
const COLUMN_CHARS_MAX = 36;

const textCell = (text: string | null) => <Folded payload={text === null ? { kind: "null", text: "" } : { kind: "text", text }} />;
const valueCell = (value: string | null) => (value === null ? <i className="quiet">tombstone</i> : textCell(value));

export function RecordRows<Row extends ShownRecord>({ label, rows, isWindowed, below }: RecordRowsProps<Row>) {
  const columns: Column<Row>[] = [
    { header: "Key", className: "mono wrap", cell: ({ key }) => textCell(key) },
    {
      header: isWindowed ? "Window start" : "Time",
      className: "fit under",
      cell: ({ start }) => (start === null ? "–" : <Time millis={start} />),
    },
  ];
  const hasLongValues = rows.some(({ value }) => value !== null && value.length > COLUMN_CHARS_MAX);
  if (!hasLongValues) columns.push({ header: "Value", className: "full mono wrap", cell: ({ value }) => valueCell(value) });
  const valueBelow = (row: Row) => (
    <>
      <div className="mono wrap">{valueCell(row.value)}</div>
      {below?.(row)}
    </>
  );
  return (
    <Rows
      label={label}
      columns={columns}
      rows={rows}
      rowKey={({ id }) => id}
      marks={({ key, value }) => ({ "data-key": key ?? undefined, "data-value": value ?? "null" })}
      below={hasLongValues ? valueBelow : below}
    />
  );
}

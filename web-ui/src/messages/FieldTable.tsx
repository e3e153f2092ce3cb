// A few records with a column for each field, as in the message table. It shows all fields, and scrolls sideways if it must.
import type { Key, ReactNode } from "react";
import type { Payload } from "../api/records";
import { CELL_CHARS_MAX, type Column } from "./columns";
import { ValueCells } from "./PayloadText";

export interface LeadingColumn<Row> {
  header: string;
  cell: (row: Row) => ReactNode;
}

interface FieldTableProps<Row> {
  label: string;
  rows: Row[];
  /** The columns before the fields. */
  leading: LeadingColumn<Row>[];
  fields: Column[];
  belowName?: (path: string) => ReactNode;
  marks?: (row: Row) => Record<`data-${string}`, string | undefined>;
}

export function FieldTable<Row extends { id: Key; value: Payload }>({ label, rows, leading, fields, belowName, marks }: FieldTableProps<Row>) {
  return (
    <div className="scroll field-table" role="group" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {leading.map(({ header }) => (
              <th key={header} scope="col">
                {header}
              </th>
            ))}
            {fields.map(({ path, isNumeric }) => (
              <th key={path} scope="col" className={isNumeric ? "mono num" : "mono"}>
                {path}
                {belowName?.(path)}
              </th>
            ))}
            {fields.length === 0 && <th scope="col">Value</th>}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={row.id} {...marks?.(row)}>
              {leading.map(({ header, cell }) => (
                <td key={header} className="mono">
                  {cell(row)}
                </td>
              ))}
              <ValueCells row={row} columns={fields} valueChars={CELL_CHARS_MAX} hit={null} />
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

// The table of messages. Fields of JSON objects are columns, and any other value takes their place as one cell.
import { Fragment, type ReactNode, useEffect, useRef } from "react";
import type { RecordRow } from "../api/records";
import { formatCount } from "../format";
import { useZone } from "../parts/zone";
import { ZONE_NAMES } from "../time";
import { type Layout, monoWidth, timeText } from "./layout";
import { PayloadLine, ValueCells } from "./PayloadText";
import { useMessagesRoute } from "./route";

interface MessageTableProps {
  rows: RecordRow[];
  layout: Layout;
  hit: RegExp | null;
  /** -1 if none of the rows is open. */
  openIndex: number;
  /** Shown below the open row. */
  detail: ReactNode;
}

const FIXED_COLUMNS = 4;

export function MessageTable({ rows, layout, hit, openIndex, detail }: MessageTableProps) {
  const { change } = useMessagesRoute();
  const [zone] = useZone();
  const table = useRef<HTMLTableElement>(null);
  useEffect(() => {
    if (openIndex >= 0)
      table.current?.querySelector("[aria-selected=true]")?.scrollIntoView({ block: layout.isBeside ? "nearest" : "start" });
  }, [openIndex, layout.isBeside]);
  return (
    <div className="message-table">
      {/* oxlint-disable-next-line jsx-a11y/no-noninteractive-element-to-interactive-role -- ARIA allows a table to be a grid */}
      <table ref={table} className="rows" role="grid" aria-label="Messages">
        <Header layout={layout} />
        <tbody>
          {rows.map((row, index) => (
            // Rows are keyed by position. In the live view, that updates text in place and keeps the focus.
            // oxlint-disable-next-line react/no-array-index-key
            <Fragment key={index}>
              <tr
                aria-selected={index === openIndex}
                tabIndex={index === Math.max(openIndex, 0) ? 0 : -1}
                data-id={row.id}
                data-partition={row.partition}
                data-offset={row.offset}
                onClick={() => change({ open: row.id })}
              >
                <td>{timeText(row.timestamp, zone, layout.showsDates)}</td>
                <td className="num" data-before="partition">
                  {row.partition}
                </td>
                <td className="num" data-before="@">
                  {formatCount(row.offset)}
                </td>
                <td className="mono under">
                  <PayloadLine payload={row.key} absent="no key" hit={hit} chars={layout.keyChars} />
                </td>
                <ValueCells row={row} columns={layout.columns} valueChars={layout.valueChars} hit={hit} />
              </tr>
              {index === openIndex && detail && (
                <tr className="opened">
                  <td colSpan={FIXED_COLUMNS + Math.max(1, layout.columns.length)}>{detail}</td>
                </tr>
              )}
            </Fragment>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Header({ layout: { widths, columns } }: { layout: Layout }) {
  const [zone] = useZone();
  const cell = (name: string, width: number, className = "") => (
    <th key={name} scope="col" className={className} style={{ width: `${width}rem` }}>
      {name}
    </th>
  );
  return (
    <thead>
      <tr>
        {cell(`Time (${ZONE_NAMES[zone]})`, widths.time)}
        {cell("Partition", widths.partition, "num")}
        {cell("Offset", widths.offset, "num")}
        {cell("Key", widths.key)}
        {columns.map(({ path, chars, isNumeric }) => cell(path, monoWidth(chars), isNumeric ? "mono num" : "mono"))}
        {columns.length === 0 && <th scope="col">Value</th>}
      </tr>
    </thead>
  );
}

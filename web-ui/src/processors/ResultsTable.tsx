// One page of results.
import { formatCount } from "../format";
import { ExactText } from "../messages/PayloadText";
import { type Column, type Order, Rows } from "../parts/Rows";
import { useZone } from "../parts/zone";
import { formatTime, type Zone } from "../time";
import { useProcessor } from "./current";
import { hasInclusiveEnds, hasWindows, shapeOf } from "./kinds";
import type { Processor } from "./queries";
import type { ResultsView, WindowResult } from "./results";
import type { Sort } from "./search";

/** Above this many changes at once, highlighting them would only make the table flicker. */
const HIGHLIGHTS_MAX = 20;

interface ResultsTableProps {
  rows: WindowResult[];
  view: ResultsView;
  order: Order<Sort>;
  onOrder: (order: Order<Sort>) => void;
  onKey: (key: string) => void;
}

export function ResultsTable({ rows, view, order, onOrder, onKey }: ResultsTableProps) {
  const [zone] = useZone();
  const processor = useProcessor();
  const isBusy = view.added.length > HIGHLIGHTS_MAX;
  return (
    <div className={hasWindows(shapeOf(processor)) ? "results" : "results timed"}>
      <Rows
        label="Results"
        columns={columnsOf(processor, zone, isBusy ? Number.POSITIVE_INFINITY : view.caughtUpAt, onKey)}
        rows={rows}
        // Changing the text of rows costs less than replacing them all.
        rowKey={(row) => (isBusy ? rows.indexOf(row) : row.id)}
        marks={({ key, start, end, kind, value }) => ({
          "data-result": "true",
          "data-key": key,
          "data-window-start": String(start),
          "data-window-end": String(end),
          "data-kind": kind,
          "data-value": value ?? "null",
        })}
        order={order}
        onOrder={onOrder}
      />
    </div>
  );
}

function kindCell({ kind, isPartial }: WindowResult) {
  return isPartial ? <span title="The window began before the first record that the processor read">{kind}, partial</span> : kind;
}

function columnsOf(processor: Processor, zone: Zone, freshAfter: number, onKey: (key: string) => void): Column<WindowResult, Sort>[] {
  const keyCell = ({ key }: WindowResult) => (
    <button type="button" className="name result-key" title="Show chart" onClick={() => onKey(key)}>
      <ExactText text={key || "(empty)"} hit={null} />
    </button>
  );
  // A new element restarts the animation.
  const valueCell = ({ value, arrival }: WindowResult) =>
    arrival > freshAfter ? (
      <span key={arrival} className="fresh">
        {value ?? "null"}
      </span>
    ) : (
      (value ?? "null")
    );
  type ResultColumn = Column<WindowResult, Sort>;
  const key: ResultColumn = { header: "Key", sort: "key", className: "w15", cell: keyCell };
  const time: ResultColumn = { header: "Time", sort: "window", className: "w20 mono under", cell: ({ start }) => formatTime(start, zone) };
  const value: ResultColumn = { header: "Value", sort: "value", className: "full mono wrap", cell: valueCell };
  const updates: ResultColumn = { header: "Updates", sort: "updates", className: "num fit wide", cell: (row) => formatCount(row.updates) };
  const shape = shapeOf(processor);
  if (!hasWindows(shape)) return shape === "keys" ? [key, time, value, updates] : [key, time, value];
  const endHeader = hasInclusiveEnds(processor) ? "Window end (inclusive)" : "Window end";
  return [
    key,
    { ...time, header: "Window start" },
    { header: endHeader, className: "w20 mono wide extra", cell: ({ end }) => formatTime(end, zone) },
    value,
    { header: "Kind", sort: "kind", className: "fit quiet", cell: kindCell },
    updates,
  ];
}

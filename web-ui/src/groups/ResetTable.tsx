// The old and the new offset of each partition in a reset.
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";
import { largest } from "../parts/geometry";
import { OffsetCounts } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { Rail } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import { ROWS_PER_PAGE } from "./queries";

type Change = Schemas["OffsetChange"];

interface ResetTableProps {
  changes: Change[];
  page: number | undefined;
  onPage: (page: number) => void;
}

export function ResetTable({ changes, page: wanted, onPage }: ResetTableProps) {
  const page = pageOf(changes, ROWS_PER_PAGE, wanted);
  // The axis counts messages. On a time axis, a move between messages with equal timestamps would be invisible.
  const lagMax = largest(changes.map((change) => change.end - Math.min(change.old ?? change.new, change.new)));
  return (
    <>
      <Rows
        label="Offsets"
        columns={columnsOf(Math.max(1, lagMax))}
        rows={page.rows}
        rowKey={({ topic, partition }) => `${topic}:${partition}`}
        marks={(change) => ({
          "data-topic": change.topic,
          "data-partition": change.partition,
          "data-old": change.old ?? undefined,
          "data-new": change.new,
        })}
      />
      <OffsetCounts />
      <Pager page={page} onPage={onPage} />
    </>
  );
}

function columnsOf(lagMax: number): Column<Change>[] {
  const axis = (
    <span className="axis-ends">
      <span>{formatQuantity(lagMax, "message")} back</span>
      <span>end</span>
    </span>
  );
  const rail = ({ old, new: next, end }: Change) => (
    <Rail at={1 - (end - (old ?? next)) / lagMax} to={1 - (end - next) / lagMax} />
  );
  return [
    { header: "Topic", className: "wrap", cell: ({ topic }) => topic },
    { header: "Partition", className: "num fit", before: "partition", cell: ({ partition }) => partition },
    { header: "Position", headerContent: axis, className: "w30 full", cell: rail },
    { header: "From", className: "num under", before: "from", cell: ({ old }) => formatCount(old) },
    { header: "To", className: "num under", before: "to", cell: (change) => formatCount(change.new) },
    { header: "Next message", className: "wide extra", cell: nextMessageCell },
    { header: "Effect", className: "num under last nowrap", cell: effectCell },
  ];
}

function nextMessageCell({ new: next, new_timestamp: time, end, last_stable_offset: stable }: Change) {
  if (time !== null && Number.isSafeInteger(time)) return <Time millis={time} />;
  if (next === end) return <span className="quiet">end of the partition</span>;
  return <span className="quiet">{next >= stable ? "waits for an open transaction" : "–"}</span>;
}

function effectCell({ skipped, repeated, old, new: next }: Change) {
  if (skipped > 0) return `${formatCount(skipped)} skipped`;
  if (repeated > 0) return `${formatCount(repeated)} read again`;
  return old === next ? <span className="quiet">unchanged</span> : "new offset";
}

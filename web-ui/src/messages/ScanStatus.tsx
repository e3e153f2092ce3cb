// Says what a search has found and how much it has read, with the button that stops or continues it.
import { useState } from "react";
import { formatBytes, formatCount, formatQuantity, formatSpan } from "../format";
import { formatClock } from "../parts/geometry";
import { Icon } from "../parts/Icon";
import { useZone } from "../parts/zone";
import { isDate } from "../time";
import { readOrder } from "./paging";
import { useMessagesRoute } from "./route";
import type { ScanView } from "./scan";
import { isFiltered } from "./search";

/** A shorter forecast would be over before it is read. */
const FORECAST_MS_MIN = 2000;

interface ScanStatusProps {
  view: ScanView;
  /** Some partitions have no leader. */
  isPartial: boolean;
  onStop: () => void;
  onResume: () => void;
  onReload: () => void;
}

export function ScanStatus({ view, isPartial, onStop, onResume, onReload }: ScanStatusProps) {
  const { search } = useMessagesRoute();
  const isRunning = view.phase === "searching" || (view.phase === "loading" && isFiltered(search));
  const [label, action] = isRunning ? ["Stop", onStop] : view.phase === "stopped" ? ["Continue", onResume] : ["Reload", onReload];
  return (
    <>
      <p role="status" aria-busy={isRunning}>
        {isFiltered(search) ? <SearchSummary view={view} isPartial={isPartial} /> : <PageSummary view={view} />}
      </p>
      <button type="button" className={view.phase === "stopped" ? "button" : "button bare"} onClick={action}>
        {isRunning && <Icon name="stop" />}
        {label}
      </button>
    </>
  );
}

function PageSummary({ view: { phase, rows } }: { view: ScanView }) {
  const { search } = useMessagesRoute();
  if (phase === "loading" && rows.length === 0) return "Loading messages…";
  return (
    <>
      <b>{formatQuantity(rows.length, "message")}</b>
      {rows.length > 1 && `, ${search.from === undefined ? "newest" : "oldest"} first`}
    </>
  );
}

function SearchSummary({ view, isPartial }: { view: ScanView; isPartial: boolean }) {
  const { search } = useMessagesRoute();
  const [zone] = useZone();
  const [now] = useState(Date.now);
  const { records, bytes, offsetsRemaining, reached } = view.progress;
  if (view.phase === "loading") return "Searching…";
  const hasMore = view.next !== null;
  return (
    <>
      <b>{formatCount(view.rows.length)} found</b> in {hasMore && `${formatCount(records)} of up to `}
      {formatQuantity(hasMore ? records + offsetsRemaining : records, "message")} ({formatBytes(bytes)} read)
      {hasMore &&
        reached !== null &&
        isDate(reached) &&
        `, ${readOrder(search) === "newest" ? "back" : "up"} to ${formatClock(Number(reached), zone, now)}`}
      .{" "}
      <span className="quiet">
        {isPartial && view.phase === "done" ? "Partitions without a leader were skipped." : outlook(view)}
      </span>
    </>
  );
}

function outlook({ phase, next, progress }: ScanView): string {
  if (phase === "done") return next === null ? "Search complete." : "The page is full.";
  if (phase !== "searching") return "Stopped.";
  const remainingMs = progress.records === 0 ? 0 : (progress.elapsedMs * progress.offsetsRemaining) / progress.records;
  return remainingMs < FORECAST_MS_MIN ? "Searching…" : `About ${formatSpan(remainingMs)} left.`;
}

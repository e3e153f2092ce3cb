// The topic's messages over time. It marks what the page has read and found, and a bar leads to its time.
import { useQuery } from "@tanstack/react-query";
import { type KeyboardEvent, type MouseEvent, useState } from "react";
import type { Schemas } from "../api/client";
import { formatQuantity } from "../format";
import { percent } from "../parts/geometry";
import { TimeAxis } from "../parts/TimeChart";
import { useZone } from "../parts/zone";
import { formatTime, isDate } from "../time";
import { timelineQuery } from "./queries";
import { useMessagesRoute } from "./route";
import type { ScanView } from "./scan";
import { FIRST_PAGE, isFiltered } from "./search";
import { barsPath, type Bucket, readSpan } from "./strip";

export function TimeStrip({ view }: { view: ScanView }) {
  const { topic, search } = useMessagesRoute();
  const { data, isPending } = useQuery(timelineQuery(topic, search));
  // Hold the space, so that the table does not move. The list works without the strip and reports errors itself.
  if (isPending) return <div className="strip" />;
  if (data === undefined || data.buckets.length === 0 || !isDate(data.since) || !isDate(data.until)) return null;
  return (
    <div className="strip">
      <Plot timeline={data} view={view} />
      <TimeAxis from={data.since} to={data.until} end={data.endsNow ? "now" : "latest"} />
    </div>
  );
}

function Plot({ timeline: { since, until, buckets }, view }: { timeline: Schemas["Timeline"]; view: ScanView }) {
  const { search, change } = useMessagesRoute();
  const [zone] = useZone();
  const last = buckets.length - 1;
  const [pointed, setPointed] = useState(last);
  const index = Math.min(Math.max(pointed, 0), last);
  const { start = since, offsets = 0 } = buckets[index] ?? {};
  const label = `${formatTime(start, zone)}: ${offsets > 0 ? "up to " : ""}${formatQuantity(offsets, "message")}`;
  const shareOf = (time: number) => Math.min(1, Math.max(0, (time - since) / (until - since || 1)));

  const jump = (to: number) => change({ ...FIRST_PAGE, from: `time:${Math.max(0, buckets[to]?.start ?? since)}` });
  const indexAt = ({ clientX, currentTarget }: MouseEvent) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    return Math.min(last, Math.floor(((clientX - left) / width) * buckets.length));
  };
  const onKey = (event: KeyboardEvent) => {
    const moves: Record<string, number> = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: last };
    const to = moves[event.key];
    if (to !== undefined) setPointed(to);
    else if (event.key === "Enter") jump(index);
    else return;
    event.preventDefault();
  };

  const [oldest, newest] = readSpan(search, view);
  const isRead = (bucket: Bucket, at: number) =>
    bucket.start <= newest && (buckets[at + 1]?.start ?? Number.POSITIVE_INFINITY) > oldest;
  const hits = isFiltered(search) ? view.rows.map(({ timestamp }) => `M${shareOf(Number(timestamp)).toFixed(4)} 0v1`) : [];
  const pointer = percent((index + 0.5) / buckets.length);
  return (
    <div
      className="plot"
      role="slider"
      tabIndex={0}
      aria-label="Messages over time. Enter jumps to the selected time."
      aria-valuemin={0}
      aria-valuemax={last}
      aria-valuenow={index}
      aria-valuetext={label}
      onPointerMove={(event) => setPointed(indexAt(event))}
      onClick={(event) => jump(indexAt(event))}
      onKeyDown={onKey}
    >
      <svg className="hits" viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        <path d={hits.join("")} />
      </svg>
      <svg viewBox={`0 0 ${buckets.length} 1`} preserveAspectRatio="none" aria-hidden="true">
        <path className="rest" d={barsPath(buckets, () => true)} />
        <path className="done" d={barsPath(buckets, isRead)} />
        <path className="pointed" d={`M${index} 0h1v1h-1z`} />
      </svg>
      {view.next !== null && view.progress.reached !== null && (
        <span className="reached" style={{ left: percent(shareOf(Number(view.progress.reached))) }} />
      )}
      <span className="pointed" style={{ left: pointer, translate: `-${pointer}` }}>
        {label}
      </span>
    </div>
  );
}

// The geometry of the time strip.
import type { Schemas } from "../api/client";
import { largest } from "../parts/geometry";
import { readOrder } from "./paging";
import type { ScanView } from "./scan";
import { type MessagesSearch, startOf } from "./search";

/** Keeps a few messages visible beside millions. */
const BAR_HEIGHT_MIN = 0.08;

export type Bucket = Schemas["TimelineBucket"];

/** An SVG path in which each bucket is one unit wide, and the largest is one unit high. */
export function barsPath(buckets: Bucket[], isIncluded: (bucket: Bucket, index: number) => boolean): string {
  const most = largest(buckets.map(({ offsets }) => offsets));
  const bars = buckets.map((bucket, index) => {
    if (bucket.offsets === 0 || !isIncluded(bucket, index)) return "";
    return `M${index + 0.06} 1v-${Math.max(BAR_HEIGHT_MIN, bucket.offsets / most).toFixed(3)}h.88V1z`;
  });
  return bars.join("");
}

/** The times that a page is known to have read. The ends of the log are infinite. */
export function readSpan(search: MessagesSearch, { phase, rows, next, progress }: ScanView): [oldest: number, newest: number] {
  const times = rows.map(({ timestamp }) => Number(timestamp));
  const end = readOrder(search) === "newest" ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const [start, argument] = startOf(search.from);
  if (phase !== "loading" && progress.reached !== null) {
    times.push(next === null ? end : Number(progress.reached));
    if (search.cursor === undefined && start !== "offset") times.push(start === "time" ? Number(argument) : -end);
  }
  return [Math.min(...times), Math.max(...times)];
}

// API queries of the Messages tab.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import { fetchText, formatParameters, type Isolation, type PayloadFormat, readRecord, recordUrl } from "../api/records";
import { fetchSearchStep } from "../api/search";
import { requestTime } from "../time";
import { type MessagesSearch, periodStart } from "./search";

const TIMELINE_BUCKETS = 72;
const TIMELINE_REFRESH_MS = 30_000;
const TIMELINE_USED_SHARE_MIN = 0.25;
const TIMELINE_SPAN_MS_MIN = 1000;

export function recordQuery(topic: string, id: string, format: PayloadFormat, isolation_level: Isolation) {
  return queryOptions({
    queryKey: ["record", topic, id, format, isolation_level],
    queryFn: async ({ signal }) => {
      const json = await fetchText(recordUrl(topic, id, { ...formatParameters(format), isolation_level }), { signal });
      return { json, row: readRecord(json, format) };
    },
    // A record does not change while it is shown. It is not kept, because its topic can be deleted and created again.
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
}

export function timelineQuery(topic: string, { partition, within }: MessagesSearch) {
  return queryOptions({
    queryKey: ["topic", topic, "timeline", partition, within],
    queryFn: ({ signal }) => fetchTimeline(topic, partition, periodStart(within), signal),
    refetchInterval: TIMELINE_REFRESH_MS,
    placeholderData: keepPreviousData,
  });
}

/** Ends now, or at the last message if that is so long ago that all messages would be in a few bars. */
async function fetchTimeline(topic: string, partition: number | undefined, since: number | undefined, signal: AbortSignal) {
  const read = async (until?: number) => {
    const end = until === undefined ? undefined : requestTime(until);
    const query = { partition, since: since?.toString(), until: end, buckets: TIMELINE_BUCKETS };
    const timeline = await responseBody(
      api.GET("/api/v1/topics/{topic}/timeline", { params: { path: { topic }, query }, signal }),
    );
    return { ...timeline, endsNow: until === undefined };
  };
  const whole = await read();
  const used = whole.buckets.findLastIndex(({ offsets }) => offsets > 0) + 1;
  if (since !== undefined || used >= whole.buckets.length * TIMELINE_USED_SHARE_MIN) return whole;
  const { rows } = await fetchSearchStep({ topic, partition, order: "newest", limit: 1, format: "base64" }, signal);
  const last = Number(rows[0]?.timestamp);
  return last - whole.since >= TIMELINE_SPAN_MS_MIN && last < whole.until ? read(last + 1) : whole;
}

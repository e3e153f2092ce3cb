// Streams a processor's output topic into `Results`.
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect, useState, useSyncExternalStore } from "react";
import { cursorAt } from "../api/cursor";
import { follow, type StreamState } from "../api/events";
import { recordFeed } from "../api/recordFeed";
import { fetchRecords, type PayloadFormat, readRecord } from "../api/records";
import { logsOf } from "../messages/paging";
import { Loading, ProblemNotice, QueryState } from "../parts/Notice";
import { useRegistry } from "../schemas/queries";
import { type TopicDetail, topicQuery, unavailablePartitions } from "../topics/queries";
import { UnavailableNotice } from "../topics/UnavailableNotice";
import type { Shape } from "./kinds";
import { Results, type ResultsView } from "./results";

const LEADER_POLL_MS = 2000;
const CURSOR_CHECK_MS = 300;

export interface Followed {
  view: ResultsView;
  state: StreamState;
  /** Whether `backlogMax` left out older records. */
  isPartial: boolean;
}

interface FollowedResultsProps {
  topic: string;
  shape: Shape;
  windowsMax: number;
  /** About how many existing records to read, from the ends of the partitions. By default, all. */
  backlogMax?: number;
  children: (followed: Followed) => ReactNode;
}

export function FollowedResults(properties: FollowedResultsProps) {
  const { isKnown, format } = useRegistry();
  // The offsets are needed only once, but must not come from the cache: they decide when the page has caught up.
  const detail = useQuery({
    ...topicQuery(properties.topic),
    refetchOnMount: "always",
    refetchInterval: ({ state }) => (state.data === undefined || unavailablePartitions(state.data).length > 0) && LEADER_POLL_MS,
  });
  if (detail.data === undefined || !detail.isFetchedAfterMount) return <QueryState query={detail} what="the results" />;
  if (!isKnown) return <Loading what="the results" />;
  if (unavailablePartitions(detail.data).length > 0) {
    return <UnavailableNotice detail={detail.data}>Results appear when the whole output topic can be read.</UnavailableNotice>;
  }
  return <Stream key={format} {...properties} detail={detail.data} format={format} />;
}

function Stream({
  topic,
  shape,
  windowsMax,
  backlogMax = Number.POSITIVE_INFINITY,
  detail,
  format,
  children,
}: FollowedResultsProps & { detail: TopicDetail; format: PayloadFormat }) {
  const [{ results, feed, isPartial }] = useState(() => {
    const logs = logsOf(detail, {}).ranges;
    const depth = Math.ceil(backlogMax / logs.filter(({ start, end }) => start < end).length);
    const tails = logs.map(({ partition, start, end }) => ({ partition, start: Math.max(start, end - depth), end }));
    const isCut = logs.some(({ start, end }) => end - start > depth);
    const position = isCut ? { cursor: `*${cursorAt(tails)}` } : { from: "earliest" };
    return {
      results: new Results(tails, windowsMax, undefined, shape),
      feed: recordFeed({ topic, format, ...position }),
      isPartial: isCut,
    };
  });
  const [state, setState] = useState<StreamState>({ phase: "connecting" });
  const view = useSyncExternalStore(results.subscribe, results.snapshot);
  useEffect(() => {
    const stop = new AbortController();
    let pings = 0;
    let cursor: string | undefined;
    void passMarkers(topic, results, () => cursor, stop.signal);
    void follow({
      ...feed,
      signal: stop.signal,
      onState: (next) => {
        if (next.phase === "open") pings = 0;
        setState(next);
      },
      onEvent: ({ event, data, id }) => {
        cursor = id ?? cursor;
        if (event === "record") results.take(readRecord(data, format));
        // The server sends the first ping immediately. Later pings mean that the stream is idle.
        else if (event === "ping") {
          pings += 1;
          if (pings > 1) results.idle();
        }
      },
    });
    return () => stop.abort();
  }, [topic, feed, format, results]);
  return (
    <>
      {state.phase === "ended" && <ProblemNotice error={state.error} title="The stream of results ended" />}
      {children({ view, state, isPartial })}
    </>
  );
}

/**
 * Lets `results` catch up where a partition ends with transaction markers. The stream's cursor passes them, but a silent
 * stream reports it only with its next ping. So this asks what lies beyond a cursor that stands still.
 */
async function passMarkers(topic: string, results: Results, cursorOf: () => string | undefined, signal: AbortSignal) {
  let [before, asked]: (string | undefined)[] = [];
  while (!signal.aborted && !results.snapshot().isCaughtUp) {
    const cursor = cursorOf();
    if (cursor !== undefined) results.reach(cursor);
    if (cursor !== undefined && cursor === before && cursor !== asked) {
      asked = cursor;
      // The stream reports errors itself.
      const page = await fetchRecords({ topic, format: "base64", cursor, limit: 1 }, signal).catch(() => undefined);
      if (page?.rows.length === 0) results.reach(page.next);
    }
    before = cursor;
    await new Promise((resolve) => setTimeout(resolve, CURSOR_CHECK_MS));
  }
}

// The live view of a topic. The parent remounts it when the stream's parameters change.
//
// The cost of a frame does not depend on the message rate: events are kept as text, and only one page of them is parsed
// and rendered, a few times per second.
import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { type Feed, follow, type StreamState } from "../api/events";
import { recordFeed } from "../api/recordFeed";
import { readRecord, type RecordRow } from "../api/records";
import { formatCount, formatQuantity, formatRate } from "../format";
import { Empty, Fault, Note } from "../parts/Notice";
import { StreamBadge } from "../parts/StreamBadge";
import { Ring } from "../ring";
import { HeldBack } from "./HeldBack";
import { ListActions } from "./ListActions";
import { MessageList } from "./MessageList";
import { PageButtons } from "./PageButtons";
import { useMessagesRoute } from "./route";
import { isFiltered } from "./search";

const PAGE_ROWS = 40;
const RENDER_EVERY_MS = 200;
const RATE_EVERY_MS = 1000;

export function LiveMessages({ heldBack }: { heldBack: number[] }) {
  const { topic, search, format, change } = useMessagesRoute();
  const { partition, text, filter, isolation_level } = search;
  // The first row of the page that the user has paused on, or null. An open message also pauses the list.
  const [pausedAt, setPausedAt] = useState<number | null>(null);
  const isPaused = pausedAt !== null || search.open !== undefined;
  const first = pausedAt ?? 0;
  const [feed] = useState(() => recordFeed({ topic, partition, text, filter, format, isolation_level, from: "latest" }));
  const { view, state, rate, ping, hasGap } = useTail(feed, isPaused);
  const rows = useMemo(
    () => view.rows.slice(first, first + PAGE_ROWS).map((json) => readRecord(json, format)),
    [view.rows, first, format],
  );
  // The first full page decides the columns. They would otherwise change with every frame.
  const [sample, setSample] = useState<RecordRow[]>();
  if (sample === undefined && rows.length === PAGE_ROWS) setSample(rows);

  const resume = () => {
    setPausedAt(null);
    if (search.open !== undefined) change({ open: undefined });
  };
  const goTo = (row: number) => (row < 0 || row >= view.rows.length ? null : () => setPausedAt(row));
  const noun = isFiltered(search) ? "matching message" : "message";
  return (
    <div data-received={view.total}>
      <div className="controls list-status">
        <button type="button" className="button" onClick={isPaused ? resume : () => setPausedAt(0)}>
          {isPaused ? "Resume" : "Pause"}
        </button>
        <StreamBadge state={state} />
        <p role="status" aria-live={rate > 1 ? "off" : "polite"}>
          <b>{view.isPaused ? `Paused: ${formatCount(view.waiting)} new` : formatQuantity(view.total, noun)}</b>
          <span className="quiet">, {formatRate(rate)} per second</span>
        </p>
        <HeldBack partitions={heldBack} />
        <ListActions />
      </div>
      {state.phase === "ended" && <Fault error={state.error} title="The stream ended" />}
      {hasGap && <Note tone="warn">Some messages were deleted before this view could read them.</Note>}
      {ping.filter_errors !== undefined && (
        <Note tone="warn">
          The filter failed on {formatQuantity(ping.filter_errors, "message")}: {ping.first_filter_error}
        </Note>
      )}
      {state.phase !== "ended" && view.total === 0 && <Empty>Waiting for the next {noun}.</Empty>}
      <MessageList rows={rows} sample={sample}>
        {view.rows.length > PAGE_ROWS && (
          <PageButtons
            pages={[
              ["Newer", goTo(first - PAGE_ROWS)],
              ["Older", goTo(first + PAGE_ROWS)],
            ]}
          >
            <span className="quiet">
              {formatCount(first + 1)}–{formatCount(first + rows.length)} of the last {formatCount(view.rows.length)}
            </span>
          </PageButtons>
        )}
      </MessageList>
    </div>
  );
}

function useTail(feed: Feed, isPaused: boolean) {
  const [ring] = useState(() => new Ring<string>((publish) => setTimeout(publish, RENDER_EVERY_MS)));
  const [state, setState] = useState<StreamState>({ phase: "connecting" });
  const [rate, setRate] = useState(0);
  const [hasGap, setGap] = useState(false);
  const [ping, setPing] = useState<{ filter_errors?: number; first_filter_error?: string }>({});
  const view = useSyncExternalStore(ring.subscribe, ring.snapshot);
  useEffect(() => ring.setPaused(isPaused), [ring, isPaused]);
  useEffect(() => {
    const stop = new AbortController();
    void follow({
      ...feed,
      signal: stop.signal,
      onState: setState,
      onGap: () => setGap(true),
      onEvent: ({ event, data }) => {
        if (event === "record") ring.push(data, performance.now(), data.length);
        else if (event === "ping") setPing(JSON.parse(data));
      },
    });
    const timer = setInterval(() => setRate(ring.rate(performance.now())), RATE_EVERY_MS);
    return () => {
      stop.abort();
      clearInterval(timer);
    };
  }, [ring, feed]);
  return { view, state, rate, ping, hasGap };
}

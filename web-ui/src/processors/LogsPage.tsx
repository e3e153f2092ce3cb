// The Logs tab of a processor: a live stream of its module's log entries.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useEffect, useState, useSyncExternalStore } from "react";
import { api, responseBody, type Schemas, serverUrl } from "../api/client";
import { type Feed, follow, type StreamState } from "../api/events";
import { formatCount, formatQuantity } from "../format";
import { Check } from "../parts/Controls";
import { Marked } from "../parts/Mark";
import { Empty, ProblemNotice } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { StreamBadge } from "../parts/StreamBadge";
import { Time } from "../parts/Time";
import { Ring } from "../ring";
import { useProcessor } from "./current";
import { isShown, type Level, LEVELS, type LogEntry } from "./logs";

const route = getRouteApi("/processors/$processor/logs");

/** All that a node keeps. */
const POLL_ENTRIES_MAX = 2000;

const DROPPED_INTERVAL_MS = 5000;

const LEVEL_NAMES: Partial<Record<Level, string>> = { trace: "all", error: "error" };

const COLUMNS: Column<LogEntry>[] = [
  { header: "Time", className: "fit", cell: ({ time }) => <Time millis={time} /> },
  { header: "Level", className: "fit", cell: levelCell },
  { header: "Partition", className: "num fit under", before: "partition", cell: ({ partition }) => partition },
  { header: "Message", className: "full mono wrap", cell: messageCell },
];

export function LogsPage() {
  const { name } = useProcessor();
  const { level } = route.useSearch();
  const navigate = route.useNavigate();
  const [ring] = useState(() => new Ring<LogEntry>());
  const [state, setState] = useState<StreamState>({ phase: "connecting" });
  const view = useSyncExternalStore(ring.subscribe, ring.snapshot);
  useEffect(() => {
    const stop = new AbortController();
    void follow({
      ...logFeed(name),
      signal: stop.signal,
      onState: setState,
      onEvent: ({ event, data }) => {
        if (event === "log") ring.push(JSON.parse(data) as LogEntry, performance.now());
      },
    });
    return () => stop.abort();
  }, [ring, name]);
  const shown = view.rows.filter((entry) => isShown(entry, level));
  const setLevel = (chosen: Level) =>
    void navigate({ search: (before) => ({ ...before, level: chosen === "trace" ? undefined : chosen }), replace: true });
  return (
    <>
      <div className="controls">
        <label className="field">
          Level
          <select data-filter value={level ?? "trace"} onChange={(event) => setLevel(event.target.value as Level)}>
            {LEVELS.map((value) => (
              <option key={value} value={value}>
                {LEVEL_NAMES[value] ?? `${value} and above`}
              </option>
            ))}
          </select>
        </label>
        <Check label="Freeze" checked={view.isPaused} onChange={(isFrozen) => ring.setPaused(isFrozen)} />
        <span className="quiet push" role="status">
          {view.isPaused ? `${formatCount(view.waiting)} new` : formatQuantity(view.total, "entry", "entries")}
        </span>
        <StreamBadge state={state} />
      </div>
      {state.phase === "ended" && <ProblemNotice error={state.error} title="The stream ended" />}
      <LeftOut name={name} isFull={view.total >= POLL_ENTRIES_MAX} />
      {view.rows.length === 0 && <Empty>No log entries yet. The module's output and errors appear here.</Empty>}
      {view.rows.length > 0 && shown.length === 0 && <Empty onClear={() => setLevel("trace")}>No entries at this level.</Empty>}
      {shown.length > 0 && (
        <Rows
          label="Log entries, newest first"
          columns={COLUMNS}
          rows={shown}
          rowKey={({ sequence }) => sequence}
          marks={(entry) => ({ "data-sequence": entry.sequence, "data-level": entry.level })}
        />
      )}
    </>
  );
}

/** Says why entries are missing. The stream does not tell. */
function LeftOut({ name, isFull }: { name: string; isFull: boolean }) {
  const { data: dropped = 0 } = useQuery({
    queryKey: ["dropped log entries", name],
    queryFn: async ({ signal }) => {
      const params = { path: { name }, query: { limit: 1 } };
      const page = (await responseBody(api.GET("/api/v1/processors/{name}/logs", { params, signal }))) as Schemas["LogEntries"];
      return page.left_out;
    },
    refetchInterval: DROPPED_INTERVAL_MS,
  });
  if (dropped === 0 && !isFull) return null;

  return (
    <p className="footnote">
      {dropped > 0 && `Dropped ${formatQuantity(dropped, "entry", "entries")}, because too much was printed at once. `}
      Only the latest entries are kept.
    </p>
  );
}

function levelCell({ level }: LogEntry) {
  return level === "error" || level === "warn" ? <Marked tone={level === "error" ? "bad" : "warn"}>{level}</Marked> : level;
}

function messageCell({ message, fields }: LogEntry) {
  return (
    <>
      {message} <span className="quiet">{fields.map(({ name, value }) => `${name}=${value}`).join(" ")}</span>
    </>
  );
}

function logFeed(name: string): Feed {
  return {
    url: serverUrl(`/api/v1/processors/${encodeURIComponent(name)}/logs`),
    poll: async (lastEventId, signal) => {
      const params = { path: { name }, query: { from: Number(lastEventId ?? 0), limit: POLL_ENTRIES_MAX } };
      const { entries, next } = (await responseBody(api.GET("/api/v1/processors/{name}/logs", { params, signal }))) as Schemas["LogEntries"];

      return { events: entries.map((entry) => ({ event: "log", data: JSON.stringify(entry) })), next: String(next), hasMore: false };
    },
  };
}

// The Logs tab of a processor: a live stream of its module's log entries.
import { getRouteApi } from "@tanstack/react-router";
import { useEffect, useState, useSyncExternalStore } from "react";
import { serverUrl } from "../api/client";
import { follow, type StreamState } from "../api/events";
import { StreamBadge } from "../parts/StreamBadge";
import { Empty, ProblemNotice } from "../parts/Notice";
import { Time } from "../parts/Time";
import { Ring } from "../ring";
import { formatCount, formatQuantity } from "../time";
import { isShown, type Level, LEVELS, type LogEntry } from "./logs";

const route = getRouteApi("/processors/$processor/logs");
const KINDS: Partial<Record<Level, string>> = { warn: "warn", error: "bad" };

export function LogsPage() {
  const { processor } = route.useParams();
  return <Logs key={processor} processor={processor} />;
}

function Logs({ processor }: { processor: string }) {
  const { level } = route.useSearch();
  const navigate = route.useNavigate();
  const [ring] = useState(() => new Ring<LogEntry>());
  const [state, setState] = useState<StreamState>({ phase: "connecting" });
  const view = useSyncExternalStore(ring.subscribe, ring.snapshot);
  useEffect(() => {
    const stop = new AbortController();
    void follow({
      url: serverUrl(`/api/v1/processors/${encodeURIComponent(processor)}/logs`),
      signal: stop.signal,
      onState: setState,
      onEvent: ({ event, data }) => {
        if (event === "log") ring.push(JSON.parse(data) as LogEntry, performance.now());
      },
    });
    return () => stop.abort();
  }, [ring, processor]);
  const shown = view.rows.filter((entry) => isShown(entry, level));
  return (
    <>
      <div className="row center">
        <label>
          Level{" "}
          <select
            data-filter
            value={level ?? "trace"}
            onChange={(event) => {
              const chosen = event.target.value as Level;
              void navigate({ search: (before) => ({ ...before, level: chosen === "trace" ? undefined : chosen }), replace: true });
            }}
          >
            {LEVELS.map((name) => (
              <option key={name} value={name}>
                {name === "trace" ? "all" : name === "error" ? "error" : `${name} and above`}
              </option>
            ))}
          </select>
        </label>
        <button type="button" onClick={() => ring.setPaused(!view.isPaused)}>
          {view.isPaused ? "Resume" : "Pause"}
        </button>
        <StreamBadge state={state} />
        <span role="status">
          {view.isPaused ? `Paused: ${formatCount(view.waiting)} new` : formatQuantity(view.total, "entry", "entries")}
        </span>
      </div>
      {state.phase === "ended" && <ProblemNotice error={state.error} title="The stream ended" />}
      {shown.length === 0 ? (
        <Empty>No log entries yet.</Empty>
      ) : (
        <div className="scroll" tabIndex={0} role="region" aria-label="Log entries, newest first">
          <table className="stacked">
            <thead>
              <tr>
                <th scope="col">Time</th>
                <th scope="col">Level</th>
                <th scope="col" className="number">
                  Partition
                </th>
                <th scope="col">Message</th>
                <th scope="col">Fields</th>
              </tr>
            </thead>
            <tbody>
              {shown.map((entry) => (
                <tr key={entry.sequence} data-sequence={entry.sequence} data-level={entry.level}>
                  <td>
                    <Time millis={entry.time} />
                  </td>
                  <td>
                    <span className={`badge ${KINDS[entry.level] ?? ""}`}>{entry.level}</span>
                  </td>
                  <td className="number">{entry.partition}</td>
                  <td className="mono wrap">{entry.message}</td>
                  <td className="mono wrap">{entry.fields.map(({ name, value }) => `${name}=${value}`).join(" ")}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  );
}

// The Results tab of a processor: the latest result of each key and window, updated live.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { follow, type StreamState } from "../api/events";
import { readRecord, recordsUrl } from "../api/records";
import { StreamBadge } from "../parts/StreamBadge";
import { Empty, Loading, ProblemNotice } from "../parts/Notice";
import { useZone } from "../parts/zone";
import { formatCount, formatQuantity, formatTime } from "../time";
import { topicQuery, unavailablePartitions } from "../topics/queries";
import { UnavailableNotice } from "../topics/UnavailableNotice";
import { Chart } from "./Chart";
import { processorQuery } from "./queries";
import styles from "./Results.module.css";
import { filterAndSort, Results, type ResultsSearch, ROWS_PER_PAGE, type Sort } from "./results";

const route = getRouteApi("/processors/$processor/results");

const LEADER_POLL_MS = 2000;

const COLUMNS: [sort: Sort, name: string][] = [
  ["key", "Key"],
  ["window", "Window"],
  ["kind", "Kind"],
  ["value", "Value"],
  ["updates", "Updates"],
];

export function ResultsPage() {
  const { processor } = route.useParams();
  const { data } = useQuery(processorQuery(processor));
  const output = data?.output;
  // The end offsets are needed only once, to detect when the page has caught up.
  const detail = useQuery({
    ...topicQuery(output ?? ""),
    enabled: output !== undefined,
    refetchInterval: ({ state }) => state.data !== undefined && unavailablePartitions(state.data).length > 0 && LEADER_POLL_MS,
  });
  if (detail.error !== null) return <ProblemNotice error={detail.error} title="Could not read the output topic" />;
  if (output === undefined || detail.data === undefined) return <Loading what="results" />;
  if (unavailablePartitions(detail.data).length > 0) {
    return <UnavailableNotice detail={detail.data}>Results appear when the whole output topic can be read.</UnavailableNotice>;
  }
  return <FollowedResults key={output} output={output} first={detail.data} />;
}

interface FollowedResultsProps {
  output: string;
  first: { partitions: { partition: number; start: number | null; end: number | null }[] };
}

function FollowedResults({ output, first }: FollowedResultsProps) {
  // Keep the initial end offsets even if the topic is fetched again.
  const [ends] = useState(() =>
    first.partitions.map(({ partition, start, end }) => ({ partition, start: start ?? 0, end: end ?? 0 })),
  );
  const [results] = useState(() => new Results(ends));
  const [state, setState] = useState<StreamState>({ phase: "connecting" });
  useEffect(() => {
    const stop = new AbortController();
    let pings = 0;
    void follow({
      url: recordsUrl({ topic: output, from: "earliest", format: "auto" }),
      signal: stop.signal,
      onState: (next) => {
        if (next.phase === "open") pings = 0;
        setState(next);
      },
      onEvent: ({ event, data }) => {
        if (event === "record") results.take(readRecord(data, "auto"));
        // The server sends the first ping immediately. Later pings mean that the stream is idle.
        else if (event === "ping") {
          pings += 1;
          if (pings > 1) results.idle();
        }
      },
    });
    return () => stop.abort();
  }, [output, results]);
  return <ResultsTable results={results} state={state} />;
}

function ResultsTable({ results, state }: { results: Results; state: StreamState }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [zone] = useZone();
  const view = useSyncExternalStore(results.subscribe, results.snapshot);
  const { sort, descending, filter } = search;
  const found = useMemo(
    () => filterAndSort(view.results, { sort, descending, filter }),
    [view.results, sort, descending, filter],
  );
  const pages = Math.max(1, Math.ceil(found.length / ROWS_PER_PAGE));
  const page = Math.min(search.page ?? 1, pages);
  const rows = found.slice((page - 1) * ROWS_PER_PAGE, page * ROWS_PER_PAGE);
  const change = (part: Partial<ResultsSearch>, replace = false) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace });
  // A new chart scrolls itself into view. For the open one, the router scrolls to the top.
  const showChart = (chart: string) =>
    void navigate({ search: (before) => ({ ...before, chart, field: undefined }), resetScroll: chart === search.chart });
  const sortBy = (column: Sort) =>
    change({ sort: column, descending: (sort ?? "recent") === column && descending !== "yes" ? "yes" : undefined, page: undefined });

  return (
    <div
      data-results={view.isCaughtUp ? "caught-up" : "reading"}
      data-windows={found.length}
      data-records={view.records}
      data-page={page}
      data-pages={pages}
    >
      <div className="row center">
        <input
          type="search"
          data-filter
          aria-label="Filter by key"
          placeholder="Filter by key ( / )"
          value={filter ?? ""}
          onChange={(event) => change({ filter: event.target.value || undefined, page: undefined }, true)}
        />
        <label>
          Sort by{" "}
          <select
            value={sort ?? "recent"}
            onChange={(event) => change({ sort: event.target.value as Sort, descending: undefined, page: undefined })}
          >
            {COLUMNS.map(([value, name]) => (
              <option key={value} value={value}>
                {name}
              </option>
            ))}
            <option value="recent">Latest first</option>
          </select>
        </label>
        <StreamBadge state={state} />
        <span role="status">
          {formatQuantity(found.length, "window")}{view.isCaughtUp ? "" : ", loading…"}
        </span>
        <span className="quiet">{formatQuantity(view.records, "result")} read</span>
        {view.others > 0 && <span className="badge warn">{formatQuantity(view.others, "record")} without a window</span>}
        {view.droppedWindows > 0 && (
          <span className="badge warn">{formatCount(view.droppedWindows)} oldest windows not shown</span>
        )}
      </div>
      {state.phase === "ended" && <ProblemNotice error={state.error} title="The stream ended" />}
      {search.chart !== undefined && (
        <Chart
          key={search.chart}
          resultKey={search.chart}
          results={view.results}
          field={search.field}
          zone={zone}
          onField={(field) => change({ field }, true)}
          onClose={() => change({ chart: undefined, field: undefined })}
        />
      )}
      {found.length === 0 ? (
        <Empty>{emptyText(view.isCaughtUp, filter)}</Empty>
      ) : (
        <div className="scroll" tabIndex={0} role="region" aria-label="Results">
          <table className="stacked">
            <thead>
              <tr>
                {COLUMNS.map(([column, name]) => (
                  <th
                    key={column}
                    scope="col"
                    className={column === "updates" ? "number" : ""}
                    aria-sort={(sort ?? "recent") !== column ? "none" : descending === "yes" ? "descending" : "ascending"}
                  >
                    <button type="button" onClick={() => sortBy(column)}>
                      {name}
                      {(sort ?? "recent") === column && (descending === "yes" ? " ↓" : " ↑")}
                    </button>
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {rows.map((row) => (
                <tr
                  key={row.id}
                  data-result
                  data-key={row.key}
                  data-window-start={row.start}
                  data-window-end={row.end}
                  data-kind={row.kind}
                  data-value={row.value ?? "null"}
                >
                  <td>
                    <button
                      type="button"
                      className={styles.key}
                      title="Show chart"
                      onClick={() => showChart(row.key)}
                    >
                      {row.key === "" ? "(empty)" : row.key}
                    </button>
                  </td>
                  <td className="mono">
                    <span className="nowrap">{formatTime(row.start, zone)} –</span>{" "}
                    <span className="nowrap">{formatTime(row.end, zone)}</span>
                  </td>
                  <td>
                    <span className={row.kind === "final" ? "badge good" : "badge"}>{row.kind}</span>
                  </td>
                  <td key={row.arrival} className={`${styles.value} wrap ${row.arrival > view.caughtUpAt ? "moved" : ""}`}>
                    {row.value ?? "null"}
                  </td>
                  <td className="number">{formatCount(row.updates)}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <nav className={styles.paging} aria-label="Result pages">
        <button type="button" disabled={page <= 1} onClick={() => change({ page: undefined })}>
          First page
        </button>
        <button type="button" disabled={page <= 1} onClick={() => change({ page: page - 1 })}>
          Previous page
        </button>
        <button type="button" disabled={page >= pages} onClick={() => change({ page: page + 1 })}>
          Next page
        </button>
        <span role="status">
          Page {formatCount(page)} of {formatCount(pages)}
        </span>
      </nav>
    </div>
  );
}

function emptyText(isCaughtUp: boolean, filter: string | undefined): string {
  if (!isCaughtUp) return "Loading results…";
  return filter === undefined ? "No results yet." : `No keys match “${filter}”.`;
}

// The Results tab of a processor: its results, updated live.
import { getRouteApi } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { formatCount, formatQuantity } from "../format";
import { Check, Find } from "../parts/Controls";
import { Marked } from "../parts/Mark";
import { Empty, Loading } from "../parts/Notice";
import { type Page, pageOf } from "../parts/Pager";
import { StreamBadge } from "../parts/StreamBadge";
import { Chart } from "./Chart";
import { useProcessor } from "./current";
import { type Followed, FollowedResults } from "./FollowedResults";
import { ROW_NOUNS, shapeOf } from "./kinds";
import { NoResults } from "./NoResults";
import { type ResultsView, searchSelector, type WindowResult } from "./results";
import { ResultsTable } from "./ResultsTable";
import type { ResultsSearch } from "./search";

const route = getRouteApi("/processors/$processor/results");

/** Above this number of windows, the oldest are dropped and counted. */
const WINDOWS_MAX = 400_000;
/** Results that do not replace each other are read from the end of the topic. */
const RECORDS_MAX = 10_000;
const ROWS_PER_PAGE = 100;

export function ResultsPage() {
  const processor = useProcessor();
  const { output, pipeline } = processor;
  // Only the pipeline's steps tell which results replace each other.
  if (pipeline) return <Empty>The results are on the pipeline's page.</Empty>;
  const shape = shapeOf(processor);
  const limits = shape === "records" ? { windowsMax: RECORDS_MAX, backlogMax: RECORDS_MAX } : { windowsMax: WINDOWS_MAX };
  return (
    <FollowedResults key={`${output} ${shape}`} topic={output} shape={shape} {...limits}>
      {(followed) => <LiveResults {...followed} />}
    </FollowedResults>
  );
}

function LiveResults({ view: live, state, isPartial }: Followed) {
  const shape = shapeOf(useProcessor());
  const noun = ROW_NOUNS[shape];
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [frozen, setFrozen] = useState<ResultsView | null>(null);
  const view = frozen ?? live;
  const { sort = "recent", descending, filter } = search;
  const select = useMemo(() => searchSelector({ sort, descending, filter }), [sort, descending, filter]);
  const found = select(view);
  const page = pageOf(found, ROWS_PER_PAGE, search.page);
  const change = (part: ResultsSearch, replace = false) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace });
  // A new chart scrolls itself into view. For the open one, the router scrolls to the top.
  const showChart = (chart: string) =>
    void navigate({ search: (before) => ({ ...before, chart }), resetScroll: chart === search.chart });
  return (
    <div
      data-results={view.isCaughtUp ? "caught-up" : "reading"}
      data-windows={found.length}
      data-records={view.records}
      data-page={page.number}
      data-pages={page.count}
    >
      <div className="controls">
        <Find label="Filter by key" value={filter} onChange={(text) => change({ filter: text, page: undefined }, true)} />
        <Check
          label="Latest first"
          checked={sort === "recent"}
          onChange={(isRecent) => change({ sort: isRecent ? undefined : "window", descending: undefined, page: undefined })}
        />
        <Check label="Freeze" checked={frozen !== null} onChange={(isFrozen) => setFrozen(isFrozen ? live : null)} />
        <span className="quiet push">
          {formatQuantity(found.length, noun)}
          {shape !== "records" && ` from ${formatQuantity(view.records, "result")}`}
          {frozen === null ? !view.isCaughtUp && ", loading…" : `, ${formatCount(live.records - frozen.records)} new`}
        </span>
        <StreamBadge state={state} />
        {view.others > 0 && <Marked tone="warn">{formatQuantity(view.others, "record")} without a window</Marked>}
        {shape === "records"
          ? (isPartial || view.droppedWindows > 0) && <span className="quiet">Older results are left out.</span>
          : view.droppedWindows > 0 && <Marked tone="warn">{formatQuantity(view.droppedWindows, `old ${noun}`)} not shown</Marked>}
      </div>
      {search.chart !== undefined && (
        <Chart
          key={search.chart}
          resultKey={search.chart}
          view={view}
          field={search.field}
          onField={(field) => change({ field }, true)}
          onClose={() => change({ chart: undefined, field: undefined })}
        />
      )}
      {found.length === 0 ? (
        <NoRows view={view} onClear={() => change({ filter: undefined })} />
      ) : (
        <ResultsTable
          rows={page.rows}
          view={view}
          order={{ sort, descending: descending === "yes" }}
          onOrder={(order) => change({ sort: order.sort, descending: order.descending ? "yes" : undefined, page: undefined })}
          onKey={showChart}
        />
      )}
      <ResultPages page={page} onPage={(number) => change({ page: number === 1 ? undefined : number })} />
    </div>
  );
}

function NoRows({ view, onClear }: { view: ResultsView; onClear: () => void }) {
  const processor = useProcessor();
  if (!view.isCaughtUp) return <Loading what="the results" />;
  return view.results.length === 0 ? <NoResults processor={processor} /> : <Empty onClear={onClear}>No keys match.</Empty>;
}

/** Unlike `Pager`, this shows its buttons on a single page too. Scripts rely on them. */
function ResultPages({ page: { number, count }, onPage }: { page: Page<WindowResult>; onPage: (number: number) => void }) {
  const targets = { "First page": 1, "Previous page": Math.max(1, number - 1), "Next page": Math.min(count, number + 1) };
  return (
    <nav className="controls pager" aria-label="Result pages">
      {Object.entries(targets).map(([label, target]) => (
        <button key={label} type="button" className="button" disabled={target === number} onClick={() => onPage(target)}>
          {label}
        </button>
      ))}
      <span className="quiet">
        Page {formatCount(number)} of {formatCount(count)}
      </span>
    </nav>
  );
}

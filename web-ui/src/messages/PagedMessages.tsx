// One page of messages, with the time strip and the progress of the search that fills it.
import { useEffect, useEffectEvent, useRef, useState, useSyncExternalStore } from "react";
import { formatQuantity } from "../format";
import { Fault, Note } from "../parts/Notice";
import { HeldBack } from "./HeldBack";
import { ListActions } from "./ListActions";
import { MatchCount } from "./MatchCount";
import { MessageList } from "./MessageList";
import { EmptyTopic, NoMessages } from "./NoMessages";
import { type PageButton, PageButtons } from "./PageButtons";
import { heldBackOn, isLatest, type Logs, type Neighbor, neighbors, pageSource } from "./paging";
import { useMessagesRoute } from "./route";
import { Scan, type ScanView } from "./scan";
import { ScanStatus } from "./ScanStatus";
import { FIRST_PAGE, isFiltered, type MessagesSearch, PAGE_SIZE_DEFAULT, PAGE_SIZES } from "./search";
import { TimeStrip } from "./TimeStrip";

export function PagedMessages({ logs }: { logs: Logs }) {
  const { search, replace } = useMessagesRoute();
  const { scan, view, reload } = usePage(logs);
  const { phase, rows, progress } = view;
  const hasMessages = logs.ranges.some(({ start, end }) => start < end);
  const isWhole = !logs.isPartial && logs.heldBack.length === 0 && search.partition === undefined;
  const isEmptyTopic = !hasMessages && isWhole && rows.length === 0;
  const failedAtOnce = phase === "failed" && progress.records === 0;
  useEffect(() => {
    if (search.show === "first" && phase === "done") replace({ show: undefined, open: rows[0]?.id });
  }, [search.show, phase, rows, replace]);
  return (
    <div data-search={phase}>
      {hasMessages && !logs.isPartial && !failedAtOnce && <TimeStrip view={view} />}
      {isEmptyTopic && <EmptyTopic wasWritten={logs.ranges.some(({ end }) => end > 0)} />}
      {!isEmptyTopic && !failedAtOnce && (
        <div className="controls list-status">
          <ScanStatus view={view} isPartial={logs.isPartial} onStop={scan.stop} onResume={scan.resume} onReload={reload} />
          {isFiltered(search) && <MatchCount key={selectionOf(search)} logs={logs} />}
          <HeldBack partitions={heldBackOn(search, logs, view)} />
          <ListActions />
        </div>
      )}
      {progress.filterErrors > 0 && (
        <Note tone={progress.filterErrors === progress.records ? "warn" : undefined}>
          The condition could not be evaluated for {formatQuantity(progress.filterErrors, "message")}:{" "}
          <code>{progress.firstFilterError}</code>. Use <code>has(value.name)</code> to test for an optional field.
        </Note>
      )}
      {phase === "failed" && (
        <Fault
          error={view.error}
          title={isFiltered(search) ? "Could not search" : "Could not load messages"}
          onRetry={scan.resume}
        />
      )}
      {phase === "done" && rows.length === 0 && !isEmptyTopic && <NoMessages isPartial={logs.isPartial} />}
      <MessageList rows={rows}>{!isEmptyTopic && <Paging view={view} />}</MessageList>
    </div>
  );
}

/** Changes with the selected messages, but not from page to page. */
function selectionOf({ text, filter, partition, within, from, format, isolation_level }: MessagesSearch): string {
  return JSON.stringify([text, filter, partition, within, from, format, isolation_level]);
}

/** Reads the page that the URL selects. The latest messages follow the log, unless one is open. */
function usePage(logs: Logs) {
  const { topic, search, format } = useMessagesRoute();
  const [scan] = useState(() => new Scan());
  const view = useSyncExternalStore(scan.subscribe, scan.snapshot);
  const selection = JSON.stringify([selectionOf(search), search.cursor, search.back, search.limit, format, logs.isPartial]);
  const offsets = [...logs.ranges.map(({ start, end }) => `${start}-${end}`), ...logs.heldBack].join();
  const offsetsRead = useRef(offsets);

  const reload = () => {
    offsetsRead.current = offsets;
    void scan.start(pageSource(topic, { ...search, format }, logs));
  };
  const onOutdated = useEffectEvent(reload);
  useEffect(() => {
    onOutdated();
    return scan.cancel;
    // oxlint-disable-next-line react/exhaustive-effect-dependencies -- only these parts of the URL restart a search
  }, [scan, selection]);

  // Waiting for `done` keeps a busy topic from cancelling every slow read.
  const followsLog =
    view.phase === "done" && search.open === undefined && (isLatest(search) || (view.rows.length === 0 && !isFiltered(search)));
  useEffect(() => {
    if (followsLog && offsets !== offsetsRead.current) onOutdated();
  }, [followsLog, offsets]);
  return { scan, view, reload };
}

function Paging({ view }: { view: ScanView }) {
  const { search, change } = useMessagesRoute();
  const { limit = PAGE_SIZE_DEFAULT } = search;
  // The end of a page is not known while it fills.
  const { newer, older } = neighbors(search, view.phase === "loading" || view.phase === "searching" ? null : view.next);
  const goTo = (page: Neighbor) => page && (() => change({ ...FIRST_PAGE, ...page }));
  const isFirst = search.cursor === undefined && search.back === undefined;
  if (isFirst && view.next === null && (newer ?? older) === null && view.rows.length <= Math.min(...PAGE_SIZES)) return null;
  const pages: PageButton[] = [
    ["Newer", goTo(newer)],
    ["Older", goTo(older)],
  ];
  return (
    <PageButtons pages={[["First page", goTo(isFirst ? null : {})], ...(search.from === undefined ? pages : pages.toReversed())]}>
      <label className="field push optional">
        Page size
        <select value={limit} onChange={(event) => change({ limit: Number(event.target.value) })}>
          {[...new Set([...PAGE_SIZES, limit])].map((size) => (
            <option key={size}>{size}</option>
          ))}
        </select>
      </label>
    </PageButtons>
  );
}

// One page of messages. The next page uses the server's cursor. Earlier cursors are kept in the browser's history.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { getRouteApi, useRouterState } from "@tanstack/react-router";
import { cursorAt, type OffsetRange, trimRanges, unreadRanges } from "../api/cursor";
import { fetchLatest } from "../api/latest";
import { fetchRecords, type RecordRow, type RecordsQuery } from "../api/records";
import { Empty, Loading, ProblemNotice } from "../parts/Notice";
import { formatQuantity, type Zone } from "../time";
import { type TopicDetail, unavailablePartitions } from "../topics/queries";
import { MessageGrid } from "./MessageGrid";
import styles from "./Messages.module.css";
import { type MessagesSearch, PAGE_SIZE_DEFAULT } from "./search";

const route = getRouteApi("/topics/$topic/messages");

const REFRESH_DELAY_MS = 200;
const RETRY_DELAY_MS = 5000;

interface PagedMessagesProps {
  topic: string;
  search: MessagesSearch;
  detail: TopicDetail;
  zone: Zone;
  onOpen: (id: string) => void;
}

interface Page {
  rows: RecordRow[];
  /** Null if the page has no cursor to continue from. */
  next: string | null;
}

declare module "@tanstack/react-router" {
  interface HistoryState {
    /** The cursors of the pages before this one; an empty string is the first page. */
    trail?: string[];
  }
}

export function PagedMessages({ topic, search, detail, zone, onOpen }: PagedMessagesProps) {
  const navigate = route.useNavigate();
  const trail = useRouterState({ select: ({ location }) => location.state.trail }) ?? [];
  const limit = search.limit ?? PAGE_SIZE_DEFAULT;
  const format = search.format ?? "auto";
  const { partition, cursor } = search;
  const from = search.from ?? "last";
  const bounds = detail.partitions
    .filter((row) => partition === undefined || row.partition === partition)
    .map((row) => ({ partition: row.partition, start: row.start ?? 0, end: row.end ?? 0 }));
  const isPartial = unavailablePartitions(detail).some((number) => partition === undefined || number === partition);

  // A page computed from the log's offsets is out of date when they change.
  const followsLog = cursor === undefined && (from === "last" || (partition === undefined && offsetOf(from) !== null));
  const logVersion = bounds.map(({ start, end }) => `${start}-${end}`).join();

  const { data, error, isFetching, isPlaceholderData, refetch } = useQuery<Page & { logVersion: string }>({
    // The offsets are not in the key: on a busy topic, each change would cancel a slow read before it finishes.
    queryKey: ["records", topic, { partition, from, cursor, limit, format }],
    queryFn: async ({ signal }) => ({
      ...(await fetchPage({ topic, partition, from, cursor, limit, format }, bounds, signal)),
      logVersion,
    }),
    refetchInterval: ({ state }) => {
      if (!followsLog || state.data?.logVersion === logVersion) return false;
      return state.error === null ? REFRESH_DELAY_MS : RETRY_DELAY_MS;
    },
    placeholderData: keepPreviousData,
  });

  const go = (to: string | undefined, passed: string[]) =>
    void navigate({
      search: (before) => ({ ...before, cursor: to, open: undefined }),
      state: (before) => ({ ...before, trail: passed }),
    });
  const previous = trail.at(-1);
  const next = data?.next ?? null;
  // A short page is not always the last one, because responses are also limited in bytes.
  const isEnd = next === null || ((data?.rows.length ?? 0) < limit && unreadRanges(bounds, next).length === 0);

  return (
    <>
      {error !== null && <ProblemNotice error={error} title="Could not load messages" />}
      {data === undefined && error === null && <Loading what="messages" />}
      {data !== undefined && error === null && (
        <>
          {data.rows.length === 0 ? (
            <Empty>{isPartial ? "No messages are available now." : emptyText(from, cursor)}</Empty>
          ) : (
            <MessageGrid rows={data.rows} zone={zone} open={search.open} onOpen={onOpen} />
          )}
          <div className={styles.paging}>
            <button type="button" disabled={cursor === undefined} onClick={() => go(undefined, [])}>
              First page
            </button>
            <button
              type="button"
              disabled={previous === undefined}
              onClick={() => go(previous || undefined, trail.slice(0, -1))}
            >
              Previous page
            </button>
            <button
              type="button"
              disabled={isEnd || isPlaceholderData}
              onClick={() => next !== null && go(next, [...trail, cursor ?? ""])}
            >
              Next page
            </button>
            <button type="button" onClick={() => void refetch()}>
              Reload
            </button>
            <span className="quiet" role="status">
              {isFetching ? "Loading…" : formatQuantity(data.rows.length, "message")}
              {isEnd && !isFetching && !isPartial && ", end reached"}
            </span>
          </div>
        </>
      )}
    </>
  );
}

type PageQuery = RecordsQuery & { from: string; limit: number };

async function fetchPage({ from, ...query }: PageQuery, logs: OffsetRange[], signal: AbortSignal): Promise<Page> {
  const read = (cursor: string, limit: number) => fetchRecords({ ...query, cursor, limit }, signal);
  if (query.cursor !== undefined) return read(query.cursor, query.limit);
  if (from === "last") return { rows: await fetchLatest(read, logs, query.limit), next: null };
  const offset = offsetOf(from);
  if (offset === null || query.partition !== undefined) return fetchRecords({ ...query, from }, signal);
  // The API takes an offset for one partition only. For all partitions, read those that have reached it.
  const ranges = trimRanges(logs, () => offset);
  return ranges.length === 0 ? { rows: [], next: null } : read(cursorAt(ranges), query.limit);
}

function offsetOf(from: string): number | null {
  return from.startsWith("offset:") ? Number(from.slice("offset:".length)) : null;
}

function emptyText(from: string, cursor: string | undefined): string {
  if (cursor !== undefined) return "No more messages yet.";
  const offset = offsetOf(from);
  return offset === null ? "No messages." : `No messages at offset ${offset} or later.`;
}

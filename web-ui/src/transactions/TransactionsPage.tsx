// The list of transactional ids, each with the state of its latest transaction.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity, formatSpan } from "../format";
import { Check, Find } from "../parts/Controls";
import { Starts } from "../parts/Copy";
import { PageHead } from "../parts/Head";
import { NAMES_WITHOUT_URL } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Empty, Note, QueryState } from "../parts/Notice";
import type { Column } from "../parts/Rows";
import { PartRows } from "../pipelines/PartRows";
import { TransactionLink } from "./Holder";
import { transactionsQuery } from "./requests";
import type { TransactionsSearch } from "./search";
import { isLong, isOpen, stateText } from "./status";

type List = Schemas["Transactions"];
type Transaction = Schemas["TransactionSummary"];

const route = getRouteApi("/transactions");

const COLUMNS: Column<Transaction>[] = [
  { header: "Transactional id", cell: ({ transactional_id: id }) => <TransactionLink id={id} className="name" /> },
  { header: "State", className: "nowrap", cell: ({ state }) => stateText(state) },
  { header: "Open for", className: "num under", before: "open for", cell: ageCell },
  { header: "Producer", className: "num under", before: "producer", cell: ({ producer_id: id }) => id },
  { header: "Coordinator", className: "num under last", before: "coordinator", cell: ({ coordinator }) => coordinator },
];

const FIRST_STEP = {
  title: "Start a transactional producer",
  text: "An id appears when a Kafka client with a transactional.id starts, or when an exactly-once processor runs.",
};

export function TransactionsPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(transactionsQuery(search));
  const { data } = query;
  const isWhole = (search.prefix ?? search.only ?? search.cursor) === undefined;
  const isUnused = isWhole && !query.isPlaceholderData && data?.complete === true && data.transactions.length === 0;
  const change = (part: TransactionsSearch, replace = false) =>
    void navigate({ search: (before) => ({ ...before, cursor: undefined, ...part }), replace });
  return (
    <>
      <PageHead title="Transactions" summary={isUnused ? "No transactional ids yet." : data && summaryOf(data, isWhole)} />
      <div className="controls">
        <Find label="Filter by prefix" value={search.prefix} onChange={(prefix) => change({ prefix }, true)} />
        <Check label="Open only" checked={search.only === "open"} onChange={(only) => change({ only: only ? "open" : undefined })} />
      </div>
      <QueryState query={query} what="transactions" />
      {data?.complete === false && (
        <Note tone="warn">
          A transaction coordinator is down, loading or moving, so this list may be incomplete. Check the{" "}
          <Link to="/brokers">brokers</Link>.
        </Note>
      )}
      {isUnused && <Starts starts={[FIRST_STEP]} />}
      {!isWhole && data?.transactions.length === 0 && (
        <Empty onClear={() => change({ prefix: undefined, only: undefined })}>No transactions match.</Empty>
      )}
      {data !== undefined && data.transactions.length > 0 && (
        <>
          <PartRows
            label="Transactions"
            noun="transactional id"
            pipelineOf={({ pipeline }) => pipeline}
            isUrgent={({ state, age_ms: ageMs }) => (search.prefix ?? search.only) !== undefined || (isOpen(state) && isLong(ageMs))}
            columns={COLUMNS}
            rows={data.transactions}
            rowKey={({ transactional_id: id }) => id}
            marks={({ transactional_id: id, state }) => ({ "data-transaction": id, "data-transaction-state": state })}
            below={({ transactional_id: id }) =>
              NAMES_WITHOUT_URL.has(id) && "A URL cannot hold this id. Use the command line to manage the transaction."
            }
          />
          <Paging cursor={search.cursor} next={data.next} onPage={(cursor) => change({ cursor })} />
        </>
      )}
    </>
  );
}

/** The server has no totals, so this counts the page. */
function summaryOf({ transactions, next, complete }: List, isWhole: boolean): string {
  const open = transactions.filter(({ state }) => isOpen(state)).length;
  const ids = `${formatQuantity(transactions.length, "transactional id")}${isWhole && complete && next === null ? "" : " shown"}.`;
  if (transactions.length === 0) return ids;
  return `${ids} ${open === 0 ? "None" : formatCount(open)} ${open > 1 ? "have" : "has"} an open transaction.`;
}

function ageCell({ state, age_ms: ageMs }: Transaction) {
  if (!isOpen(state)) return null;
  return isLong(ageMs) ? <Marked tone="warn">{formatSpan(ageMs)}</Marked> : formatSpan(ageMs);
}

interface PagingProps {
  cursor: string | undefined;
  next: string | null;
  onPage: (cursor: string | undefined) => void;
}

function Paging({ cursor, next, onPage }: PagingProps) {
  if (cursor === undefined && next === null) return null;
  return (
    <p className="controls pager">
      <button type="button" className="button" disabled={cursor === undefined} onClick={() => onPage(undefined)}>
        First page
      </button>
      <button type="button" className="button" disabled={next === null} onClick={() => onPage(next ?? undefined)}>
        Next page
      </button>
    </p>
  );
}

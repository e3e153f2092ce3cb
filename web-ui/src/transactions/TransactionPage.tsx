// The latest transaction of one transactional id.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { formatDuration, formatQuantity, formatSpan } from "../format";
import { ActionDialog } from "../parts/ActionDialog";
import { PageHead, Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Note, QueryState } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import { abortTransaction, ROWS_PER_PAGE, transactionQuery } from "./requests";
import { isLong, isOpen, stateText } from "./status";

type Transaction = Schemas["TransactionDetail"];
type Partition = Schemas["TransactionPartition"];

const route = getRouteApi("/transactions/$id");

const COLUMNS: Column<Partition>[] = [
  { header: "Topic", cell: topicCell },
  { header: "Partition", className: "num", before: "partition", cell: ({ partition }) => partition },
];

export function TransactionPage() {
  const { id } = route.useParams();
  const query = useQuery(transactionQuery(id));
  const { data } = query;
  const [isAborting, setAborting] = useState(false);
  const [outcome, setOutcome] = useState<Awaited<ReturnType<typeof abortTransaction>>>();
  return (
    <>
      <PageHead
        title={id}
        parent={<Link to="/transactions">Transactions</Link>}
        documentTitle={[id, "Transactions"]}
        summary={data && <Summary transaction={data} />}
      >
        {data !== undefined && (
          <Needs right="Write" on={{ type: "transactional-id", name: id }}>
            <button type="button" className="button" disabled={data.state !== "Ongoing"} onClick={() => setAborting(true)}>
              Abort
            </button>
          </Needs>
        )}
      </PageHead>
      <QueryState query={query} what="the transaction">
        <Link className="button" to="/transactions">
          All transactions
        </Link>
      </QueryState>
      {outcome?.aborted === false && (
        <Note tone="warn">
          {outcome.was_open
            ? "The transaction has ended. None of its messages could be read, so a commit may have come first."
            : `The transaction had already ${outcome.last_committed ? "committed" : "ended"}, so nothing was aborted.`}{" "}
          The producer is fenced.
        </Note>
      )}
      {data !== undefined && <Facts transaction={data} />}
      {data !== undefined && data.partitions.length > 0 && <Partitions partitions={data.partitions} />}
      {isAborting && (
        <ActionDialog
          title="Abort transaction"
          failure="Could not abort the transaction"
          isDangerous
          request={async () => setOutcome(await abortTransaction(id))}
          onClose={() => setAborting(false)}
        >
          <p>
            This discards the messages and offsets of the transaction that <b className="wrap">{id}</b> has open when you confirm. It
            cannot be undone. The producer is fenced and must start again.
          </p>
        </ActionDialog>
      )}
    </>
  );
}

function Summary({ transaction: { transactional_id: id, state, age_ms: ageMs } }: { transaction: Transaction }) {
  const age = ageMs !== null && <b className={isLong(ageMs) ? "warn" : undefined}>Open for {formatSpan(ageMs)}. </b>;
  return (
    <span data-transaction={id} data-transaction-state={state}>
      {age}
      {isOpen(state) ? "Readers of committed messages wait for it." : "No transaction is open."}
    </span>
  );
}

function Facts({ transaction }: { transaction: Transaction }) {
  const { state, producer_id: producer, producer_epoch: epoch, coordinator, started_at: startedAt } = transaction;
  return (
    <Section title="Latest transaction">
      <dl className="facts">
        <dt>State</dt>
        <dd>
          {stateText(state)} <code className="quiet">{state}</code>
        </dd>
        <dt>Started</dt>
        <dd>{startedAt === null ? "–" : <Time millis={startedAt} />}</dd>
        <dt>Timeout</dt>
        <dd>{formatDuration(transaction.timeout_ms)}, after which the coordinator aborts it</dd>
        <dt>Producer</dt>
        <dd>
          {producer}, epoch {epoch}
        </dd>
        <dt>Coordinator</dt>
        <dd>{coordinator === null ? "–" : `broker ${coordinator}`}</dd>
      </dl>
    </Section>
  );
}

function Partitions({ partitions }: { partitions: Partition[] }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const page = pageOf(partitions, ROWS_PER_PAGE, search.page);
  return (
    <Section title={formatQuantity(partitions.length, "partition")}>
      <Rows
        label="Partitions"
        columns={COLUMNS}
        rows={page.rows}
        rowKey={({ topic, partition }) => `${topic}:${partition}`}
        marks={({ topic, partition }) => ({ "data-topic": topic, "data-partition": partition })}
      />
      <Pager page={page} onPage={(number) => void navigate({ search: { ...search, page: number } })} />
    </Section>
  );
}

function topicCell({ topic }: Partition) {
  return (
    <>
      <TopicLink topic={topic} /> {topic === "__consumer_offsets" && <span className="quiet">for the offsets of a group</span>}
    </>
  );
}

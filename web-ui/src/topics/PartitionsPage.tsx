// The Partitions tab of a topic.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { formatCount } from "../format";
import { largest } from "../parts/geometry";
import { Marked } from "../parts/Mark";
import { OffsetCounts } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { Share } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { PartitionTransactions } from "../transactions/PartitionTransactions";
import { AddPartitions } from "./AddPartitions";
import { isHeldBack, type TopicDetail, topicQuery } from "./queries";
import { TrimMessages } from "./TrimMessages";

type Partition = Schemas["PartitionDetail"];

const PARTITIONS_PER_PAGE = 100;

const route = getRouteApi("/topics/$topic/partitions");

export function PartitionsPage() {
  const { topic } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [dialog, setDialog] = useState<"add" | "trim" | null>(null);
  const { data: detail } = useQuery(topicQuery(topic));
  if (detail === undefined) return null;
  const page = pageOf(detail.partitions, PARTITIONS_PER_PAGE, search.page);
  return (
    <>
      {!detail.internal && (
        <div className="controls">
          <Needs right="Alter" on={ofTopic(detail.name)}>
            <button type="button" className="button" onClick={() => setDialog("add")}>
              Add partitions
            </button>
          </Needs>
          <Needs right="Delete" on={ofTopic(detail.name)}>
            <button type="button" className="button" onClick={() => setDialog("trim")}>
              Trim messages
            </button>
          </Needs>
        </div>
      )}
      <Rows
        label="Partitions"
        columns={columnsOf(detail)}
        rows={page.rows}
        rowKey={({ partition }) => partition}
        marks={({ partition }) => ({ "data-partition": partition })}
        below={({ compaction }) => compaction?.reason && <Marked tone="warn">Compaction failed: {compaction.reason}</Marked>}
      />
      <OffsetCounts />
      <Pager page={page} onPage={(number) => void navigate({ search: { ...search, page: number } })} />
      {search.transactions !== undefined && (
        <PartitionTransactions
          key={search.transactions}
          topic={topic}
          partition={search.transactions}
          onClose={() => void navigate({ search: { ...search, transactions: undefined }, replace: true, resetScroll: false })}
        />
      )}
      {dialog === "add" && <AddPartitions detail={detail} onClose={() => setDialog(null)} />}
      {dialog === "trim" && <TrimMessages detail={detail} onClose={() => setDialog(null)} />}
    </>
  );
}

function messages({ start, end }: Partition): number | null {
  return start === null || end === null ? null : end - start;
}

function columnsOf({ name: topic, partitions }: TopicDetail): Column<Partition>[] {
  const messagesMax = largest(partitions.map(messages));
  const link = ({ partition }: Partition) => (
    <Link to="/topics/$topic/messages" params={{ topic }} search={{ partition }} className="name">
      Partition {partition}
    </Link>
  );
  return [
    { header: "Name", cell: link },
    { header: "Messages", className: "num", before: "messages", cell: (row) => formatCount(messages(row)) },
    { header: "Share", headerContent: null, className: "fit wide", cell: (row) => <Share share={(messages(row) ?? 0) / messagesMax} /> },
    { header: "First offset", className: "num under", before: "first", cell: ({ start }) => formatCount(start) },
    { header: "Last stable", className: "num under", before: "last stable", cell: (row) => lastStable(topic, row) },
    { header: "End offset", className: "num under", before: "end", cell: ({ end }) => formatCount(end) },
    { header: "Leader", className: "num under last", before: "leader", cell: ({ leader }) => leader ?? "none" },
    { header: "Leader epoch", className: "num extra", cell: ({ leader_epoch }) => leader_epoch ?? "–" },
    { header: "Replicas", className: "num wide", cell: ({ replicas }) => replicas.join(", ") },
    { header: "In sync", className: "num under", before: "in sync", cell: (row) => inSync(topic, row) },
  ];
}

function lastStable(topic: string, row: Partition) {
  if (!isHeldBack(row)) return null;
  return (
    <Link
      to="/topics/$topic/partitions"
      params={{ topic }}
      search={(before) => ({ ...before, transactions: row.partition })}
      resetScroll={false}
      data-last-stable={row.last_stable_offset}
    >
      {formatCount(row.last_stable_offset)}, open transaction
    </Link>
  );
}

function inSync(topic: string, { leader, isr, replicas }: Partition) {
  return (
    <>
      {isr.join(", ")}{" "}
      {(leader === null || isr.length < replicas.length) && (
        <Link to="/brokers" search={{ topic }}>
          {leader === null ? <Marked tone="bad">offline</Marked> : <Marked tone="warn">under-replicated</Marked>}
        </Link>
      )}
    </>
  );
}

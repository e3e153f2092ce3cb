// One queue: what waits, what is in flight, and where failed messages go.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { formatDuration, formatQuantity } from "../format";
import { PageHead, Section } from "../parts/Head";
import { MessageLink, TopicLink } from "../parts/Links";
import { Note, OffsetCounts, QueryState } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { DeleteQueue, EditSettings } from "./Dialogs";
import { BACKLOG_COLUMNS, countText, DeadLetters, waitingText } from "./Figures";
import { type Queue, queueQuery, ROWS_PER_PAGE } from "./requests";

type Partition = Schemas["QueuePartition"];

const route = getRouteApi("/queues/$group");

const COLUMNS: Column<Partition>[] = [
  { header: "Topic", cell: ({ topic }) => <TopicLink topic={topic} /> },
  { header: "Partition", className: "num", before: "partition", cell: ({ partition }) => partition },
  { header: "First unfinished offset", className: "num wide", cell: startCell },
  ...BACKLOG_COLUMNS,
];

export function QueuePage() {
  const { group } = route.useParams();
  const query = useQuery(queueQuery(group));
  const { data } = query;
  const [dialog, setDialog] = useState<"settings" | "delete">();
  const close = () => setDialog(undefined);
  return (
    <>
      <PageHead title={group} parent={<Link to="/queues">Queues</Link>} documentTitle={[group, "Queues"]}>
        {data?.settings && (
          <Needs right="AlterConfigs" on={{ type: "group", name: group }}>
            <button type="button" className="button" onClick={() => setDialog("settings")}>
              Change settings
            </button>
          </Needs>
        )}
        {data && (
          <Needs right="Delete" on={{ type: "group", name: group }}>
            <button type="button" className="button" onClick={() => setDialog("delete")}>
              Delete queue
            </button>
          </Needs>
        )}
      </PageHead>
      <QueryState query={query} what="the queue">
        <Link className="button" to="/queues">
          All queues
        </Link>
      </QueryState>
      {data && <Facts queue={data} />}
      {data?.partitions && <Partitions partitions={data.partitions} />}
      {dialog === "settings" && data?.settings && <EditSettings group={group} settings={data.settings} onClose={close} />}
      {dialog === "delete" && <DeleteQueue group={group} onClose={close} />}
    </>
  );
}

function Facts({ queue }: { queue: Queue }) {
  const { settings, awaiting_dead_letter: failed } = queue;
  return (
    <Section title="Messages">
      {failed !== null && failed > 0 && (
        <Note tone="warn">
          {formatQuantity(failed, "failed message is", "failed messages are")} not in the dead-letter topic yet. If this lasts, the{" "}
          <Link to="/">overview</Link> shows the cause.
        </Note>
      )}
      <dl className="facts">
        <dt>Waiting</dt>
        <dd>{waitingText(queue)}</dd>
        <dt>In flight</dt>
        <dd>{countText(queue.in_flight)}</dd>
        <dt>Dead-letter topic</dt>
        <dd>
          <DeadLetters queue={queue} />
        </dd>
        {settings !== null && (
          <>
            <dt>Lock duration</dt>
            <dd>{settings.lock_ms === null ? "unknown" : formatDuration(settings.lock_ms)}</dd>
            <dt>Delivery limit</dt>
            <dd>{countText(settings.delivery_limit)}</dd>
            <dt>Isolation level</dt>
            <dd>{settings.isolation_level ?? "unknown"}</dd>
          </>
        )}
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
      <Rows label="Partitions" columns={COLUMNS} rows={page.rows} rowKey={({ topic, partition }) => `${topic}:${partition}`} />
      <Pager page={page} onPage={(number) => void navigate({ search: { ...search, page: number } })} />
      <OffsetCounts />
    </Section>
  );
}

function startCell({ topic, partition, start_offset: offset, lag }: Partition) {
  if (offset === null || lag === 0) return countText(offset);
  return <MessageLink at={{ topic, partition, offset }}>{countText(offset)}</MessageLink>;
}

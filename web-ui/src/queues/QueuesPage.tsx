// The list of queues, which are share groups.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { serverUrl } from "../api/client";
import { formatQuantity } from "../format";
import { Starts } from "../parts/Copy";
import { PageHead } from "../parts/Head";
import { NameList, NAMES_WITHOUT_URL, TopicLink } from "../parts/Links";
import { OffsetCounts, QueryState } from "../parts/Notice";
import { Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { BACKLOG_COLUMNS, DeadLetters } from "./Figures";
import { type Queue, queuesQuery, ROWS_PER_PAGE } from "./requests";

const route = getRouteApi("/queues");

const COLUMNS: Column<Queue>[] = [
  { header: "Queue", cell: nameCell },
  { header: "Topics", className: "wide", cell: ({ topics }) => <NameList names={topics}>{(topic) => <TopicLink topic={topic} />}</NameList> },
  { header: "Dead-letter topic", className: "full", before: "Dead-letter topic:", cell: (queue) => <DeadLetters queue={queue} /> },
  ...BACKLOG_COLUMNS,
];

const FIRST_STEP = {
  title: "Receive a message",
  text: "A queue gives each message of a topic to one worker. It appears when a worker receives by HTTP, or a Kafka share consumer joins.",
  command: `curl ${serverUrl("/api/v1/queues/workers/receive")} -H 'content-type: application/json' -d '{"topic": "TOPIC"}'`,
};

export function QueuesPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const number = Math.max(1, search.page ?? 1);
  const query = useQuery(queuesQuery(number));
  const { data } = query;
  return (
    <>
      <PageHead
        title="Queues"
        parent={<Link to="/groups">Groups</Link>}
        summary={data && (data.total === 0 ? "No queues yet." : `${formatQuantity(data.total, "queue")}.`)}
      />
      <QueryState query={query} what="queues" />
      {data?.total === 0 && <Starts starts={[FIRST_STEP]} />}
      {data !== undefined && data.total > 0 && (
        <>
          <Rows label="Queues" columns={COLUMNS} rows={data.queues} rowKey={({ group }) => group} marks={({ group }) => ({ "data-queue": group })} />
          <Pager
            page={{ number, count: Math.max(number, Math.ceil(data.total / ROWS_PER_PAGE)) }}
            onPage={(page) => void navigate({ search: { ...search, page } })}
          />
          <OffsetCounts />
        </>
      )}
    </>
  );
}

function nameCell({ group }: Queue) {
  if (NAMES_WITHOUT_URL.has(group)) return group;
  return (
    <Link to="/queues/$group" params={{ group }} className="name">
      {group}
    </Link>
  );
}

// The Usage tab of a topic: its groups, processors, sources and sinks, and its throughput and size over time.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { useBootstrap } from "../brokers/queries";
import { formatBytes, formatCount } from "../format";
import { shellWord, Starts } from "../parts/Copy";
import { Section } from "../parts/Head";
import { Note, QueryState } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows, sortRows } from "../parts/Rows";
import { spanOf, Throughput } from "../parts/Throughput";
import { TimeChart } from "../parts/TimeChart";
import { topicHistoryQuery, usageQuery } from "./queries";
import { INCOMPLETE_TEXT, ROLE_TEXTS, SOURCE_ROLE_TEXT } from "./UsersNote";
import { SinkLink } from "../sinks/SinkLink";
import { SourceLink } from "../sources/SourceLink";

const GROUPS_PER_PAGE = 20;

const route = getRouteApi("/topics/$topic/usage");

const GROUP_COLUMNS: Column<Schemas["TopicReader"]>[] = [
  {
    header: "Group",
    before: "Group",
    className: "w45",
    cell: ({ group }) => (
      <Link to="/groups/$group" params={{ group }} className="name">
        {group}
      </Link>
    ),
  },
  { header: "State", cell: ({ state }) => state },
  { header: "Members", className: "num under", before: "members", cell: ({ members }) => formatCount(members) },
  { header: "Lag in this topic", className: "num under last", before: "lag", cell: ({ lag }) => formatCount(lag) },
];

const QUEUE_COLUMNS: Column<Schemas["TopicQueue"]>[] = [
  {
    header: "Queue",
    before: "Queue",
    className: "w45",
    cell: ({ group }) => (
      <Link to="/queues/$group" params={{ group }} className="name">
        {group}
      </Link>
    ),
  },
  { header: "Unfinished in this topic", className: "num under last", before: "unfinished", cell: ({ lag }) => formatCount(lag) },
];

const ROLE_COLUMN: Column<Schemas["TopicProcessor"]> = { header: "Role", className: "under", cell: ({ role }) => ROLE_TEXTS[role] };

const PROCESSOR_COLUMNS: Column<Schemas["TopicProcessor"]>[] = [
  {
    header: "Processor",
    before: "Processor",
    className: "w45",
    cell: ({ name }) => (
      <Link to="/processors/$processor" params={{ processor: name }} className="name">
        {name}
      </Link>
    ),
  },
  ROLE_COLUMN,
];

const SOURCE_COLUMNS: Column<string>[] = [
  { header: "Source", before: "Source", className: "w45", cell: (name) => <SourceLink source={name} className="name" /> },
  { header: "Role", className: "under", cell: () => SOURCE_ROLE_TEXT },
];

const SINK_COLUMNS: Column<Schemas["TopicProcessor"]>[] = [
  { header: "Sink", before: "Sink", className: "w45", cell: ({ name }) => <SinkLink sink={name} className="name" /> },
  ROLE_COLUMN,
];

export function UsagePage() {
  const { topic } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const change = (part: typeof search) => void navigate({ search: { ...search, ...part }, replace: true, resetScroll: false });
  const usage = useQuery(usageQuery(topic));
  const history = useQuery({ ...topicHistoryQuery(topic, search.range), placeholderData: keepPreviousData });
  const { groups = [], queues = [], processors: deployments = [], sources = [], complete } = usage.data ?? {};
  const processors = deployments.filter(({ sink }) => !sink);
  const sinks = deployments.filter(({ sink }) => sink);
  const page = pageOf(sortRows(groups, ({ lag }) => lag, true), GROUPS_PER_PAGE, search.page);
  return (
    <>
      <QueryState query={usage} what="the groups and processors" />
      {complete === false && <Note tone="warn">{INCOMPLETE_TEXT}</Note>}
      {complete === true && groups.length + queues.length + deployments.length === 0 && <FirstReader topic={topic} />}
      {groups.length > 0 && <Rows label="Groups" columns={GROUP_COLUMNS} rows={page.rows} rowKey={({ group }) => group} />}
      <Pager page={page} onPage={(number) => change({ page: number })} />
      {queues.length > 0 && <Rows label="Queues" columns={QUEUE_COLUMNS} rows={queues} rowKey={({ group }) => group} />}
      {processors.length > 0 && (
        <Rows label="Processors" columns={PROCESSOR_COLUMNS} rows={processors} rowKey={({ name, role }) => `${name} ${role}`} />
      )}
      {sources.length > 0 && <Rows label="Sources" columns={SOURCE_COLUMNS} rows={sources} rowKey={(name) => name} />}
      {sinks.length > 0 && <Rows label="Sinks" columns={SINK_COLUMNS} rows={sinks} rowKey={({ name, role }) => `${name} ${role}`} />}
      <Throughput now={history.data?.topic} history={history.data} range={search.range} onRange={(range) => change({ range })}>
        <QueryState query={history} what="the history" />
      </Throughput>
      {history.data !== undefined && <Size history={history.data} />}
    </>
  );
}

function FirstReader({ topic }: { topic: string }) {
  const command = `millstream topic consume --bootstrap ${shellWord(useBootstrap())} --group my-group -- ${shellWord(topic)}`;

  const consume = { title: "No group or pipeline uses this topic", text: "This command reads it as a group.", command };
  const process = {
    title: "Process it with a pipeline",
    text: "The editor shows this topic's records after each step.",
    action: (
      <Needs right="Alter" on={ofTopic()}>
        <Link to="/pipelines/-/new" search={{ topic }} className="button">
          Create a pipeline
        </Link>
      </Needs>
    ),
  };

  return <Starts starts={[consume, process]} />;
}

function Size({ history: { topic, axis, size_bytes: values } }: { history: Schemas["TopicHistory"] }) {
  const replicas = topic.replication_factor > 1 ? `, ${formatBytes(topic.disk_bytes)} with all replicas` : "";
  return (
    <Section title="Size on disk" summary={`${formatBytes(topic.size_bytes)}${replicas}`}>
      <TimeChart label="Size" {...spanOf(axis)} series={[{ name: "on disk", tone: "out", values }]} isBytes height="6.5rem" />
    </Section>
  );
}

// The list of consumer groups.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { useBootstrap } from "../brokers/queries";
import { formatCount, formatQuantity, formatSpan } from "../format";
import { Choice, Find } from "../parts/Controls";
import { shellWord, Starts } from "../parts/Copy";
import { PageHead } from "../parts/Head";
import { NameList, NAMES_WITHOUT_URL, TopicLink } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Empty, Note, QueryState } from "../parts/Notice";
import { Pager } from "../parts/Pager";
import { Spark } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { topicsQuery } from "../topics/queries";
import { type GroupStats, groupsQuery, orderOf, ROWS_PER_PAGE } from "./queries";
import type { GroupsSearch, Sort } from "./search";
import { formatDelay, formatLag, trendOf } from "./trend";

const route = getRouteApi("/groups");

const TOPIC_LINKS_MAX = 2;

export function GroupsPage() {
  const query = useQuery(groupsQuery(route.useSearch()));
  const { data } = query;
  return (
    <>
      <PageHead title="Groups" summary={data && summaryOf(data.totals)}>
        <Link className="button" to="/queues">
          Queues
        </Link>
      </PageHead>
      <QueryState query={query} what="groups" />
      {data?.complete === false && (
        <Note tone="warn">
          A group coordinator does not answer, so this list may be incomplete. Check the <Link to="/brokers">brokers</Link>.
        </Note>
      )}
      {data !== undefined && (data.totals.groups === 0 ? <FirstGroup /> : <GroupList list={data} />)}
    </>
  );
}

function summaryOf({ groups, behind, empty }: Schemas["GroupTotals"]): string {
  if (groups === 0) return "No consumer groups yet.";
  const lagging = `${behind === 0 ? "None" : formatCount(behind)} ${behind > 1 ? "are" : "is"} more than a minute behind.`;
  const idle = empty === 0 ? "" : ` ${formatQuantity(empty, "has", "have")} no members.`;
  return `${formatQuantity(groups, "group")}. ${lagging}${idle}`;
}

function FirstGroup() {
  const bootstrap = shellWord(useBootstrap());
  const topic = useQuery(topicsQuery()).data?.topics.find(({ internal }) => !internal)?.name ?? "TOPIC";
  const start = {
    title: "Start a consumer",
    text: "A group appears when a consumer joins it or commits an offset. In a Kafka client, set group.id.",
    command: `millstream topic consume -b ${bootstrap} --group my-group -- ${shellWord(topic)}`,
  };
  return <Starts starts={[start]} />;
}

function GroupList({ list: { groups, totals, matched, spark_axis: axis } }: { list: Schemas["GroupStatsList"] }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const change = (part: GroupsSearch, replace = false) =>
    void navigate({ search: (before) => ({ ...before, page: undefined, ...part }), replace });
  return (
    <>
      <div className="controls">
        <Find label="Filter by name or topic" value={search.filter} onChange={(filter) => change({ filter }, true)} />
        <Choice<GroupsSearch["show"]>
          label="Show"
          value={search.show}
          options={[
            [undefined, `All (${formatCount(totals.groups)})`],
            ["behind", `Behind (${formatCount(totals.behind)})`],
            ["empty", `No members (${formatCount(totals.empty)})`],
          ]}
          onChange={(show) => change({ show })}
        />
      </div>
      {groups.length === 0 ? (
        <Empty onClear={() => change({ filter: undefined, show: undefined })}>No groups match.</Empty>
      ) : (
        <>
          <Rows
            label="Groups"
            columns={columnsOf(axis)}
            rows={groups}
            rowKey={({ group }) => group}
            marks={({ group, state, members, lag }) => ({
              "data-group": group,
              "data-group-state": state,
              "data-members": members,
              "data-lag": lag ?? undefined,
            })}
            below={({ group }) =>
              NAMES_WITHOUT_URL.has(group) && "A URL cannot hold this name. Use the command line to manage the group."
            }
            order={orderOf(search)}
            onOrder={({ sort, descending }) => change({ sort, descending: descending ? "yes" : undefined })}
          />
          <Pager
            page={{ number: search.page ?? 1, count: Math.ceil(matched / ROWS_PER_PAGE) }}
            onPage={(page) => change({ page })}
          />
        </>
      )}
    </>
  );
}

function columnsOf(axis: Schemas["TimeAxis"]): Column<GroupStats, Sort>[] {
  return [
    { header: "Name", sort: "name", cell: nameCell },
    { header: "Behind", sort: "lag_ms", className: "num nowrap", cell: delayCell },
    { header: "Lag", sort: "lag", className: "num under", before: "lag", cell: formatLag },
    {
      header: `Lag, last ${formatSpan(axis.points * axis.step_ms)}`,
      className: "wide extra w15",
      cell: ({ spark, behind }) => <Spark values={spark} isLate={behind} />,
    },
    { header: "Trend", className: "under nowrap", cell: trendCell },
    { header: "Topics", className: "wide", cell: topicsCell },
    { header: "State", sort: "state", className: "under last", cell: ({ state }) => state },
    { header: "Members", sort: "members", className: "num wide nowrap", cell: membersCell },
  ];
}

function nameCell({ group }: GroupStats) {
  if (NAMES_WITHOUT_URL.has(group)) return <b>“{group}”</b>;
  return (
    <Link className="name" to="/groups/$group" params={{ group }}>
      {group}
    </Link>
  );
}

function delayCell(group: GroupStats) {
  if (group.lag === 0) return null;
  const text = formatDelay(group.lag_ms);
  if (trendOf(group).remedy !== undefined) return <b className="warn">{text}</b>;
  return group.behind ? text : <span className="quiet">{text}</span>;
}

function trendCell(group: GroupStats) {
  const { text, remedy } = trendOf(group);
  return remedy === undefined ? <span className="quiet">{text}</span> : <Marked tone="warn">{text}</Marked>;
}

function topicsCell({ topics, topic_count: count }: GroupStats) {
  if (count > TOPIC_LINKS_MAX) return formatQuantity(count, "topic");
  return <NameList names={topics}>{(topic) => <TopicLink topic={topic} />}</NameList>;
}

function membersCell({ members, members_before: before, behind }: GroupStats) {
  if (before === null || !behind) return formatCount(members);
  return (
    <span className="warn">
      {formatCount(members)}, was {formatCount(before)}
    </span>
  );
}

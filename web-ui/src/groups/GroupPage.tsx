// One consumer group: its lag over time, members and partitions.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Needs } from "../access/Needs";
import { formatCount, formatQuantity, formatRate, formatSpan } from "../format";
import { Choice } from "../parts/Controls";
import { formatClock } from "../parts/geometry";
import { PageHead, Section } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { RANGES } from "../parts/Throughput";
import { SeriesKey, TimeChart } from "../parts/TimeChart";
import { useZone } from "../parts/zone";
import { Assignments, MemberName } from "./Assignments";
import { DeleteGroup } from "./DeleteGroup";
import { type GroupDetail, groupQuery, type GroupStats } from "./queries";
import type { GroupSearch } from "./search";
import { formatLag, trendOf } from "./trend";

const route = getRouteApi("/groups/$group");

const CHART_HEIGHT = "6.5rem";

export function GroupPage() {
  const { group } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [isDeleting, setDeleting] = useState(false);
  const query = useQuery(groupQuery(group, search.range));
  const { data } = query;
  const change = (part: GroupSearch) => void navigate({ search: (before) => ({ ...before, ...part }), resetScroll: false });
  return (
    <>
      <PageHead
        title={group}
        parent={<Link to="/groups">Groups</Link>}
        documentTitle={[group, "Groups"]}
        summary={data && <Summary group={data.group} />}
      >
        {data !== undefined && (
          <>
            <Needs right="Read" on={{ type: "group", name: group }}>
              <Link className="button" to="/groups/$group/reset" params={{ group }}>
                Reset offsets
              </Link>
            </Needs>
            <Needs right="Delete" on={{ type: "group", name: group }}>
              <button type="button" className="button" onClick={() => setDeleting(true)}>
                Delete group
              </button>
            </Needs>
          </>
        )}
      </PageHead>
      <QueryState query={query} what="the group">
        <Link className="button" to="/groups">
          All groups
        </Link>
      </QueryState>
      {data !== undefined && (
        <>
          <Charts detail={data} range={search.range} onRange={(range) => change({ range })} />
          <Assignments detail={data} page={search.page} onPage={(page) => change({ page })} />
          {data.departed.length > 0 && <Departed detail={data} />}
          {isDeleting && <DeleteGroup group={data.group} onClose={() => setDeleting(false)} />}
        </>
      )}
    </>
  );
}

function Summary({ group }: { group: GroupStats }) {
  const { text, remedy } = trendOf(group);
  return (
    <span data-group={group.group} data-group-state={group.state} data-members={group.members} data-lag={group.lag ?? undefined}>
      {group.behind && (
        <b className={remedy === undefined ? undefined : "warn"}>
          {formatSpan(group.lag_ms)} behind{group.trend !== "unknown" && `, ${text}`}.{" "}
        </b>
      )}
      {remedy} State: {group.state}, {formatQuantity(group.members, "member")}
      {!group.behind && group.trend !== "unknown" && `, ${text}`}.
    </span>
  );
}

function lagSummary(group: GroupStats): string {
  if (group.lag_range) return `${formatLag(group)} messages. Some partitions have no committed offset.`;
  return group.lag === null ? "Unknown" : formatQuantity(group.lag, "message");
}

interface ChartsProps {
  detail: GroupDetail;
  range: GroupSearch["range"];
  onRange: (range: GroupSearch["range"]) => void;
}

function Charts({ detail, range, onRange }: ChartsProps) {
  const { group, axis, sampled_at: now } = detail;
  const { members, members_before: before, members_left_at: leftAt } = group;
  const event =
    before === null || leftAt === null
      ? undefined
      : { time: leftAt, label: `${formatQuantity(before - members, "member")} left the group` };
  const frame = { from: axis.start, to: now, height: CHART_HEIGHT, event };
  const choice = <Choice label="Time range" value={range ?? axis.range} options={RANGES} onChange={onRange} />;
  const rates = (
    <>
      <SeriesKey tone="in" />
      <b>{formatRate(group.rate_written)}</b> produced <SeriesKey tone="out" />
      <b>{formatRate(group.rate_read)}</b> consumed
    </>
  );
  return (
    <div className="group-charts">
      <Section title="Lag" summary={lagSummary(group)} actions={choice}>
        <TimeChart
          label="Lag"
          {...frame}
          series={[{ name: "messages", values: detail.lag, tone: group.behind ? "late" : "out" }]}
          format={formatCount}
        />
      </Section>
      <Section title="Messages per second" summary={rates}>
        <TimeChart
          label="Messages per second"
          {...frame}
          series={[
            { name: "produced", values: detail.rate_written, tone: "in" },
            { name: "consumed", values: detail.rate_read, tone: "out" },
          ]}
        />
      </Section>
    </div>
  );
}

function Departed({ detail }: { detail: GroupDetail }) {
  const [zone] = useZone();
  return (
    <Section title="Members that left">
      <ol className="log">
        {detail.departed.map(({ left_at: leftAt, ...member }) => (
          <li key={`${leftAt} ${member.id}`}>
            <time>{formatClock(leftAt, zone, detail.sampled_at)}</time>
            <span className="wrap">
              <MemberName member={member} />
            </span>
          </li>
        ))}
      </ol>
    </Section>
  );
}

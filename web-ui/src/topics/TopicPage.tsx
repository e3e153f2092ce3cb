// The head and the tabs of a topic.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link, Outlet, useMatches, useNavigate } from "@tanstack/react-router";
import { ofTopic, useRight } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatBytes, formatQuantity, formatRate } from "../format";
import { messagesSearch } from "../messages/search";
import { PageHead } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { TopicSubjects } from "../schemas/TopicSubjects";
import { BoundPlugins } from "./BoundPlugins";
import { retentionText } from "./configs";
import { recordCount, type TopicDetail, topicHistoryQuery, topicQuery } from "./queries";
import { UnavailableNotice } from "./UnavailableNotice";

const route = getRouteApi("/topics/$topic");

const TABS = [
  { name: "Messages", to: "/topics/$topic/messages" },
  { name: "Partitions", to: "/topics/$topic/partitions" },
  { name: "Usage", to: "/topics/$topic/usage" },
  { name: "Plugins", to: "/topics/$topic/plugins" },
  { name: "Configuration", to: "/topics/$topic/configs" },
] as const;

export function TopicPage() {
  const { topic } = route.useParams();
  const navigate = useNavigate();
  const tab = useMatches({ select: (matches) => TABS.find(({ to }) => to === matches.at(-1)?.routeId)?.name ?? "Messages" });
  const query = useQuery(topicQuery(topic));
  const detail = query.data;
  const hasConfigs = useRight("DescribeConfigs", ofTopic(topic));
  const produce = () =>
    void navigate({
      to: "/topics/$topic/messages",
      params: { topic },
      search: (before) => ({ ...messagesSearch(tab === "Messages" ? before : { zone: before.zone }), dialog: "produce" }),
    });
  return (
    <>
      <PageHead title={topic} parent={<Link to="/topics">Topics</Link>} documentTitle={[topic, tab]} summary={detail && <Summary detail={detail} />}>
        {detail?.internal === false && (
          <Needs right="Write" on={ofTopic(topic)}>
            <button type="button" className="button" onClick={produce}>
              Produce
            </button>
          </Needs>
        )}
      </PageHead>
      <QueryState query={query} what="the topic">
        <Link to="/topics" className="button">
          Show all topics
        </Link>
      </QueryState>
      {detail !== undefined && (
        <>
          <UnavailableNotice detail={detail}>
            Counts and message lists are incomplete, and reading all partitions at once can fail.
          </UnavailableNotice>
          <nav className="tabs" aria-label="Topic tabs">
            {TABS.filter(({ name }) => hasConfigs || (name !== "Plugins" && name !== "Configuration")).map(({ name, to }) => (
              <Link key={name} to={to} params={{ topic }} activeOptions={{ includeSearch: false }}>
                {name}
              </Link>
            ))}
          </nav>
          <Outlet />
        </>
      )}
    </>
  );
}

function Summary({ detail }: { detail: TopicDetail }) {
  const stats = useQuery(topicHistoryQuery(detail.name)).data?.topic;
  // The statistics leave out transaction markers, but they can be a few seconds old.
  const count = Math.min(recordCount(detail), stats?.messages || Number.POSITIVE_INFINITY);
  return (
    <>
      {detail.internal && "Internal topic. "}
      {count > 0 && "Up to "}
      {formatQuantity(count, "message")} in {formatQuantity(detail.partitions.length, "partition")}
      {stats !== undefined && (
        <span className="wide">
          , {formatBytes(stats.size_bytes)}
          {(stats.rate_in ?? 0) > 0 && `, ${formatRate(stats.rate_in)} new per second`}. Retention: {retentionText(stats)}
        </span>
      )}
      . <TopicSubjects topic={detail.name} />
      {detail.configs.length > 0 && <BoundPlugins topic={detail.name} />}
    </>
  );
}

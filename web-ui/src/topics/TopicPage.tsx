// The heading, plugins and tabs of a topic.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link, Outlet } from "@tanstack/react-router";
import { useState } from "react";
import { ProblemNotice } from "../parts/Notice";
import { formatQuantity } from "../time";
import { BoundPlugins } from "./BoundPlugins";
import { DeleteTopic } from "./DeleteTopic";
import { recordCount, topicQuery } from "./queries";
import { UnavailableNotice } from "./UnavailableNotice";

const route = getRouteApi("/topics/$topic");

export function TopicPage() {
  const { topic } = route.useParams();
  const [isDeleting, setDeleting] = useState(false);
  const detail = useQuery(topicQuery(topic));
  return (
    <>
      <div className="row center">
        <h1>
          <Link to="/topics">Topics</Link> / {topic}
        </h1>
        {detail.data?.internal === true && <span className="badge">internal</span>}
        {detail.data !== undefined && (
          <span className="quiet">
            {formatQuantity(detail.data.partitions.length, "partition")} · {formatQuantity(recordCount(detail.data), "offset")}
          </span>
        )}
        <BoundPlugins topic={topic} />
        {detail.data?.internal === false && (
          <button type="button" className="danger push" onClick={() => setDeleting(true)}>
            Delete topic
          </button>
        )}
      </div>
      {detail.data !== undefined && (
        <UnavailableNotice detail={detail.data}>
          Counts and message lists are incomplete, and reading all partitions at once can fail.
        </UnavailableNotice>
      )}
      <nav className="tabs" aria-label="Topic tabs">
        <Link to="/topics/$topic/messages" params={{ topic }} activeOptions={{ includeSearch: false }}>
          Messages
        </Link>
        <Link to="/topics/$topic/partitions" params={{ topic }} activeOptions={{ includeSearch: false }}>
          Partitions
        </Link>
        <Link to="/topics/$topic/configs" params={{ topic }} activeOptions={{ includeSearch: false }}>
          Configuration
        </Link>
      </nav>
      {detail.isError ? <ProblemNotice error={detail.error} title="Could not load the topic" /> : <Outlet />}
      {isDeleting && <DeleteTopic topic={topic} onClose={() => setDeleting(false)} />}
    </>
  );
}

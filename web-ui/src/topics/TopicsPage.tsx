// The topic list, loaded with one request.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Empty, Loading, ProblemNotice } from "../parts/Notice";
import { textOf } from "../search";
import { formatCount, formatQuantity } from "../time";
import { CreateTopic } from "./CreateTopic";
import { DeleteTopic } from "./DeleteTopic";
import { TOPICS_MAX, topicsQuery } from "./queries";

/** The number of rows shown until the user selects "Show all". */
const INITIAL_ROWS_MAX = 500;

const route = getRouteApi("/topics");

export function topicsSearch(raw: Record<string, unknown>): { filter?: string; internal?: "shown"; all?: "shown" } {
  return {
    filter: textOf(raw, "filter"),
    internal: raw.internal === "shown" ? "shown" : undefined,
    all: raw.all === "shown" ? "shown" : undefined,
  };
}

export function TopicsPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [isCreating, setCreating] = useState(false);
  const [topicToDelete, setTopicToDelete] = useState<string | null>(null);
  const everything = useQuery(topicsQuery());
  const isTruncated = everything.data !== undefined && everything.data.next !== null;
  const filter = search.filter ?? "";
  const byPrefix = useQuery({ ...topicsQuery(filter), enabled: isTruncated && filter !== "" });
  const listed = (isTruncated && filter !== "" ? byPrefix.data : undefined) ?? everything.data;
  const wanted = filter.toLowerCase();
  const found = (listed?.topics ?? []).filter(
    ({ name, internal }) => (!internal || search.internal === "shown") && name.toLowerCase().includes(wanted),
  );
  const shown = search.all === "shown" ? found : found.slice(0, INITIAL_ROWS_MAX);
  const change = (part: Partial<typeof search>) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace: true });

  return (
    <>
      <div className="row center">
        <h1>Topics</h1>
        <button type="button" className="primary push" onClick={() => setCreating(true)}>
          Create topic
        </button>
      </div>
      <div className="row center">
        <input
          type="search"
          data-filter
          aria-label="Filter by name"
          placeholder="Filter by name ( / )"
          value={filter}
          onChange={(event) => change({ filter: event.target.value || undefined })}
        />
        <label className="check">
          <input
            type="checkbox"
            checked={search.internal === "shown"}
            onChange={(event) => change({ internal: event.target.checked ? "shown" : undefined })}
          />
          Show internal topics
        </label>
        <span className="quiet" role="status">
          {listed !== undefined && formatQuantity(found.length, "topic")}
        </span>
      </div>
      {everything.isError && <ProblemNotice error={everything.error} title="Could not load topics" />}
      {everything.isPending && <Loading what="topics" />}
      {isTruncated && (
        <p className="quiet">
          The cluster has more than {formatCount(TOPICS_MAX)} topics, so the filter matches name prefixes only.
        </p>
      )}
      {listed !== undefined && found.length === 0 && (
        <Empty>{filter === "" ? "No topics yet." : `No topics match “${filter}”.`}</Empty>
      )}
      {shown.length > 0 && (
        <div className="scroll">
          <table>
            <thead>
              <tr>
                <th scope="col">Name</th>
                <th scope="col" className="number">
                  Partitions
                </th>
                <th scope="col" className="number">
                  Replicas
                </th>
                <th scope="col">
                  <span className="hidden">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {shown.map((topic) => (
                <tr key={topic.id} data-topic={topic.name}>
                  <td className="wrap">
                    <Link to="/topics/$topic/messages" params={{ topic: topic.name }}>
                      {topic.name}
                    </Link>{" "}
                    {topic.internal && <span className="badge">internal</span>}
                  </td>
                  <td className="number">{formatCount(topic.partitions)}</td>
                  <td className="number">{formatCount(topic.replication_factor)}</td>
                  <td className="number">
                    {!topic.internal && (
                      <button type="button" aria-label={`Delete ${topic.name}`} onClick={() => setTopicToDelete(topic.name)}>
                        Delete
                      </button>
                    )}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {found.length > shown.length && (
        <p className="row center">
          {formatCount(found.length - shown.length)} more.
          <button type="button" onClick={() => change({ all: "shown" })}>
            Show all
          </button>
        </p>
      )}
      {isCreating && <CreateTopic onClose={() => setCreating(false)} />}
      {topicToDelete !== null && <DeleteTopic topic={topicToDelete} onClose={() => setTopicToDelete(null)} />}
    </>
  );
}

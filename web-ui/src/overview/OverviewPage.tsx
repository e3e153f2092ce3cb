// The cluster overview: counts and brokers.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { responseBody, api } from "../api/client";
import { Loading, ProblemNotice } from "../parts/Notice";
import { formatCount } from "../time";
import { topicsQuery } from "../topics/queries";
import { processorsQuery } from "../processors/queries";

export function OverviewPage() {
  const cluster = useQuery({
    queryKey: ["cluster"],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster", { signal })),
    refetchInterval: 10_000,
  });
  const topics = useQuery(topicsQuery());
  const processors = useQuery(processorsQuery);
  const userTopics = topics.data?.topics.filter(({ internal }) => !internal) ?? [];
  return (
    <>
      <h1>Overview</h1>
      {cluster.isError && <ProblemNotice error={cluster.error} title="Could not load the cluster" />}
      {cluster.isPending && <Loading what="the cluster" />}
      {cluster.data !== undefined && (
        <>
          <dl className="facts">
            <dt>Cluster</dt>
            <dd className="mono">{cluster.data.id}</dd>
            <dt>Server version</dt>
            <dd>{cluster.data.version}</dd>
            <dt>Topics</dt>
            <dd>
              {topics.data === undefined ? (
                "…"
              ) : (
                <Link to="/topics">
                  {formatCount(userTopics.length)}
                  {topics.data.next !== null && "+"}
                </Link>
              )}
            </dd>
            <dt>Partitions</dt>
            <dd>{topics.data === undefined ? "…" : formatCount(userTopics.reduce((sum, { partitions }) => sum + partitions, 0))}</dd>
            <dt>Processors</dt>
            <dd>
              {processors.data === undefined ? (
                "…"
              ) : (
                <Link to="/processors">{formatCount(processors.data.processors.length)}</Link>
              )}
            </dd>
          </dl>
          <h2>Brokers</h2>
          <div className="scroll" tabIndex={0} role="region" aria-label="Brokers">
            <table>
              <thead>
                <tr>
                  <th scope="col" className="number">
                    ID
                  </th>
                  <th scope="col">Address</th>
                  <th scope="col">Rack</th>
                  <th scope="col">Role</th>
                </tr>
              </thead>
              <tbody>
                {cluster.data.brokers.map((broker) => (
                  <tr key={broker.id} data-broker={broker.id}>
                    <td className="number">{broker.id}</td>
                    <td className="mono">
                      {broker.host}:{broker.port}
                    </td>
                    <td>{broker.rack ?? "–"}</td>
                    <td>{broker.id === cluster.data.controller && <span className="badge good">controller</span>}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        </>
      )}
      {topics.isError && <ProblemNotice error={topics.error} title="Could not load topics" />}
      {processors.isError && <ProblemNotice error={processors.error} title="Could not load processors" />}
    </>
  );
}

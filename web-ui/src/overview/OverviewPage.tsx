// The cluster overview: health, counts and nodes.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { Faults } from "../brokers/Faults";
import { NodeState } from "../brokers/Marks";
import { clusterQuery, clusterStatusQuery } from "../brokers/queries";
import { Rows } from "../brokers/Rows";
import { type ClusterStatus, headline, rolesText } from "../brokers/status";
import { StatusProblem } from "../brokers/StatusProblem";
import { Loading, ProblemNotice } from "../parts/Notice";
import { formatCount } from "../time";
import { topicsQuery } from "../topics/queries";
import { processorStatsQuery } from "../processors/queries";

export function OverviewPage() {
  const cluster = useQuery(clusterQuery);
  const status = useQuery(clusterStatusQuery({ partitions: false }));
  const topics = useQuery(topicsQuery());
  const processors = useQuery(processorStatsQuery);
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
          <h2>Nodes</h2>
          <StatusProblem query={status} />
          {status.isPending && <Loading what="the nodes" />}
          {status.isSuccess && (
            <p>
              {headline(status.data)} <Link to="/brokers">Show details</Link>
            </p>
          )}
          {status.data !== undefined && <Nodes status={status.data} />}
        </>
      )}
      {topics.isError && <ProblemNotice error={topics.error} title="Could not load topics" />}
      {processors.isError && <ProblemNotice error={processors.error} title="Could not load processors" />}
    </>
  );
}

function Nodes({ status }: { status: ClusterStatus }) {
  return (
    <>
      <Faults faults={status.faults} />
      <Rows label="Nodes" headers={["ID", "State", "Roles", "Address", "Rack"]}>
        {status.nodes.map((node) => (
          <tr key={node.id} data-broker={node.broker === null ? undefined : node.id}>
            <th scope="row">{node.id}</th>
            <td>
              <NodeState node={node} />
            </td>
            <td>{rolesText(node, status.quorum)}</td>
            <td className="mono">{node.address ?? "–"}</td>
            <td>{node.rack ?? "–"}</td>
          </tr>
        ))}
      </Rows>
    </>
  );
}

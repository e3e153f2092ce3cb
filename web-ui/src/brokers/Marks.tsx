// The state of a node and of a replica.
import { Marked } from "../parts/Mark";
import type { ReplicaState } from "./replicas";
import { type ClusterNode, isRunning } from "./status";

export function NodeState({ node }: { node: ClusterNode }) {
  return (
    <span data-node={node.id} data-node-state={node.state}>
      {isRunning(node) ? node.state : <Marked tone={node.state === "lagging" ? "warn" : "bad"}>{node.state}</Marked>}
      {node.broker?.cordoned === true && ", cordoned"}
    </span>
  );
}

export function Cell({ state, title }: { state: ReplicaState; title?: string }) {
  return <i data-replica={state} title={title} />;
}

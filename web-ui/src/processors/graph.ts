// The topics and processors as directed graphs. Every edge joins a topic and a processor.
import type { Processor } from "./queries";

export type Role = "input" | "right" | "output" | "late";

export interface GraphNode {
  id: string;
  type: "topic" | "processor";
  name: string;
  incoming: Edge[];
  outgoing: Edge[];
}

export interface Edge {
  id: string;
  from: GraphNode;
  to: GraphNode;
  role: Role;
  /** Whether the edge closes a cycle. The other edges form no cycle. */
  isBack: boolean;
}

/** Connected nodes, in an order in which every edge but a back edge points forward. */
export type Pipeline = GraphNode[];

export type Wiring = Pick<Processor, "name" | "input" | "output" | "join" | "extra_outputs" | "late_topic">;

export const isForward = ({ isBack }: Edge) => !isBack;

export function pipelinesOf(processors: Wiring[]): Pipeline[] {
  const nodes = nodesOf(processors);
  const seen = new Set<GraphNode>();
  return nodes.flatMap((first) => {
    if (seen.has(first)) return [];
    // A set's iterator also visits what is added meanwhile.
    const connected = new Set([first]);
    for (const node of connected) {
      seen.add(node);
      for (const { from, to } of [...node.incoming, ...node.outgoing]) connected.add(from).add(to);
    }
    const roots = [...connected].sort((a, b) => Number(a.incoming.length > 0) - Number(b.incoming.length > 0));
    markBackEdges(roots);
    return [inFlowOrder(roots)];
  });
}

function nodesOf(processors: Wiring[]): GraphNode[] {
  const nodes = new Map<string, GraphNode>();
  const nodeOf = (type: GraphNode["type"], name: string) => {
    const id = `${type}:${name}`;
    const node = nodes.get(id) ?? { id, type, name, incoming: [], outgoing: [] };
    nodes.set(id, node);
    return node;
  };
  const connect = (from: GraphNode, to: GraphNode, role: Role) => {
    const edge = { id: `${from.id} ${role} ${to.id}`, from, to, role, isBack: false };
    from.outgoing.push(edge);
    to.incoming.push(edge);
  };
  for (const { name, input, join, output, extra_outputs: extra = [], late_topic: late } of processors) {
    const [source, processor] = [nodeOf("topic", input), nodeOf("processor", name)];
    connect(source, processor, "input");
    if (join !== undefined) connect(nodeOf("topic", join.with), processor, "right");
    for (const topic of [output, ...extra]) connect(processor, nodeOf("topic", topic), "output");
    if (late !== undefined) connect(processor, nodeOf("topic", late), "late");
  }
  return [...nodes.values()];
}

function markBackEdges(roots: GraphNode[]): void {
  const states = new Map<GraphNode, "open" | "done">();
  const visit = (node: GraphNode) => {
    if (states.has(node)) return;
    states.set(node, "open");
    for (const edge of node.outgoing) {
      edge.isBack = states.get(edge.to) === "open";
      visit(edge.to);
    }
    states.set(node, "done");
  };
  for (const root of roots) visit(root);
}

/** Follows each branch to its end, and puts a node's other sources right before it. */
function inFlowOrder(roots: GraphNode[]): Pipeline {
  const [placed, followed] = [new Set<GraphNode>(), new Set<GraphNode>()];
  const place = (node: GraphNode) => {
    if (placed.has(node)) return;
    for (const { from } of node.incoming.filter(isForward)) place(from);
    placed.add(node);
  };
  const follow = (node: GraphNode) => {
    if (followed.has(node)) return;
    followed.add(node);
    place(node);
    for (const { to } of node.outgoing.filter(isForward)) follow(to);
  };
  for (const root of roots) follow(root);
  return [...placed];
}

// Draws how processors connect topics. The nodes are a list of links, and screen readers get the edges as text.
import { Link } from "@tanstack/react-router";
import { type RefObject, useId, useLayoutEffect, useMemo, useRef, useState } from "react";
import { formatRate } from "../format";
import { TopicLink } from "../parts/Links";
import "../styles/topology.css";
import { drawingOf, NODE_HEIGHT } from "./drawing";
import { type GraphNode, type Pipeline, pipelinesOf, type Role } from "./graph";
import type { ProcessorStats } from "./queries";
import { StateBadge } from "./StateBadge";

const LEGEND: [Role, string][] = [
  ["input", "input or output"],
  ["right", "right side of a join"],
  ["late", "late records"],
];
const VERBS: Record<Role, string> = { input: "Reads", right: "Joins with", output: "Writes to", late: "Writes late records to" };

interface TopologyProps {
  processors: ProcessorStats[];
  /** Only the pipelines of these processors are drawn. */
  wanted: ProcessorStats[];
}

export function Topology({ processors, wanted }: TopologyProps) {
  const element = useRef<HTMLDivElement>(null);
  const width = useWidth(element);
  const pipelines = useMemo(() => pipelinesOf(processors.map(({ processor }) => processor)), [processors]);
  const stats = new Map(processors.map((row) => [row.processor.name, row]));
  const names = new Set(wanted.map(({ processor }) => processor.name));
  const shown = pipelines.filter((nodes) => nodes.some(({ type, name }) => type === "processor" && names.has(name)));
  return (
    <div ref={element} className="topology">
      <p className="controls quiet" aria-hidden="true">
        <span>Processors have a frame.</span>
        {LEGEND.map(([role, text]) => (
          <span key={role}>
            <svg width="28" height="8">
              <path className={role} d="M0 4h28" />
            </svg>{" "}
            {text}
          </span>
        ))}
      </p>
      {width > 0 && shown.map((nodes) => <Drawn key={nodes[0]?.id} pipeline={nodes} width={width} stats={stats} />)}
    </div>
  );
}

function useWidth(element: RefObject<HTMLElement | null>): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry?.contentRect.width ?? 0)));
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, [element]);
  return width;
}

function Drawn({ pipeline, width, stats }: { pipeline: Pipeline; width: number; stats: Map<string, ProcessorStats> }) {
  const { nodes, edges, nodeWidth, height } = useMemo(() => drawingOf(pipeline, width), [pipeline, width]);
  const [active, setActive] = useState<string>();
  const arrow = useId();
  return (
    <div className="pipeline" style={{ height }}>
      <svg aria-hidden="true">
        <marker id={arrow} markerUnits="userSpaceOnUse" markerWidth="8" markerHeight="8" refX="8" refY="4" orient="auto">
          <polygon points="0,0 8,4 0,8" />
        </marker>
        {edges.map(({ edge: { id, from, to, role }, path }) => (
          <path
            key={id}
            className={role}
            d={path}
            markerEnd={`url(#${arrow})`}
            data-edge={id}
            data-faded={active !== undefined && active !== from.id && active !== to.id}
          />
        ))}
      </svg>
      <ol aria-label={`Pipeline from ${pipeline[0]?.name}`}>
        {nodes.map(({ node, x, y }) => (
          <li key={node.id} className={node.type} style={{ left: x, top: y, width: nodeWidth, height: NODE_HEIGHT }} data-node={node.id}>
            <div
              title={node.name}
              onPointerEnter={() => setActive(node.id)}
              onPointerLeave={() => setActive(undefined)}
              onFocus={() => setActive(node.id)}
              onBlur={() => setActive(undefined)}
            >
              <span className="hidden">{node.type} </span>
              {node.type === "topic" ? <TopicLink topic={node.name} /> : <ProcessorNode node={node} stats={stats.get(node.name)} />}
            </div>
          </li>
        ))}
      </ol>
    </div>
  );
}

function ProcessorNode({ node: { name, incoming, outgoing }, stats }: { node: GraphNode; stats: ProcessorStats | undefined }) {
  const sentences = [...incoming, ...outgoing].map(({ from, to, role }) => `${VERBS[role]} ${(from.type === "topic" ? from : to).name}.`);
  return (
    <>
      <Link className="name" to="/processors/$processor" params={{ processor: name }}>
        {name}
      </Link>
      {stats !== undefined && <small>{activityOf(stats)}</small>}
      <span className="hidden">{sentences.join(" ")}</span>
    </>
  );
}

function activityOf({ processor: { kind }, status: { state }, rate_in: rate }: ProcessorStats) {
  if (state !== "running") return <StateBadge state={state} />;
  return rate === null ? kind : `${kind}, ${formatRate(rate)}/s`;
}

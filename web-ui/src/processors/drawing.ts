// Lays out a pipeline in pixels: from left to right if that fits the width, and otherwise from top to bottom.
//
//   orders ──▶ enrich ──▶ enriched          ┌─ orders
//   customers ──┘                           │  customers
//                                           │    ▼
//                                           └▶ enrich
//
// Nodes never overlap, and no edge passes through a node.
import { type Edge, type GraphNode, isForward, type Pipeline } from "./graph";

export const NODE_HEIGHT = 46;
const NODE_WIDTH_MIN = 124;
const NODE_WIDTH_MAX = 200;
const STACKED_WIDTH_MAX = 480;
const COLUMN_GAP = 48;
const ROW_STEP = NODE_HEIGHT + 12;
const STACKED_ROW_STEP = NODE_HEIGHT + 18;
/** The distance between parallel edges, and from a node to the nearest one. */
const LANE_STEP = 10;
const LANE_MARGIN = 16;
/** Lanes move closer together instead of taking more than this share of the width. */
const LANES_SHARE_MAX = 0.35;
/** Edges with different roles meet a node at different heights. */
const PORT_OFFSET = 10;

export interface Drawing {
  height: number;
  nodeWidth: number;
  nodes: { node: GraphNode; x: number; y: number }[];
  /** `path` is SVG path data. */
  edges: { edge: Edge; path: string }[];
}

export function drawingOf(pipeline: Pipeline, width: number): Drawing {
  return inColumns(pipeline, width) ?? stacked(pipeline, width);
}

/** A place in a column: for a node, or for an edge that passes the column. */
interface Slot {
  column: number;
  row: number;
  before: Slot[];
  after: Slot[];
}

function inColumns(pipeline: Pipeline, width: number): Drawing | null {
  const columnOf = columnsOf(pipeline);
  const count = Math.max(...columnOf.values()) + 1;
  const edges = pipeline.flatMap(({ outgoing }) => outgoing);
  const backEdges = edges.filter(({ isBack }) => isBack);
  const margin = backEdges.length > 0 ? LANE_MARGIN + 2 : 0;
  const nodeWidth = Math.min(NODE_WIDTH_MAX, Math.floor((width - 2 * margin + COLUMN_GAP) / count) - COLUMN_GAP);
  if (nodeWidth < NODE_WIDTH_MIN) return null;

  const columns = Array.from({ length: count }, (): Slot[] => []);
  const add = (column: number): Slot => {
    const slot = { column, row: columns[column]?.length ?? 0, before: [], after: [] };
    columns[column]?.push(slot);
    return slot;
  };
  const slots = new Map(pipeline.map((node) => [node, add(columnOf.get(node) ?? 0)]));
  const slotOf = (node: GraphNode) => slots.get(node) as Slot;
  const routes = edges.filter(isForward).map((edge) => ({ edge, route: link(slotOf(edge.from), slotOf(edge.to), add) }));
  assignRows(columns);

  const left = ({ column }: Slot) => margin + column * (nodeWidth + COLUMN_GAP);
  const middle = ({ row }: Slot) => row * ROW_STEP + NODE_HEIGHT / 2;
  const bottom = Math.max(...columns.flat().map(middle)) + NODE_HEIGHT / 2;
  const forward = routes.map(({ edge, route }) => {
    let y = middle(slotOf(edge.from)) + (edge.role === "late" ? PORT_OFFSET : 0);
    let path = `M${left(slotOf(edge.from)) + nodeWidth} ${y}`;
    for (const slot of route) {
      const isLast = slot === route.at(-1);
      const [x, next] = [left(slot), middle(slot) + (isLast && edge.role === "right" ? PORT_OFFSET : 0)];
      const bend = x - COLUMN_GAP * 0.6;
      path += `C${bend} ${y} ${bend} ${next} ${x - 10} ${next}H${isLast ? x : x + nodeWidth}`;
      y = next;
    }
    return { edge, path };
  });
  const back = backEdges.map((edge, index) => {
    const [from, to, lane] = [slotOf(edge.from), slotOf(edge.to), bottom + (index + 1) * LANE_STEP];
    const start = `M${left(from) + nodeWidth} ${middle(from) + PORT_OFFSET}h${LANE_STEP}`;
    return { edge, path: `${start}V${lane}H${left(to) - LANE_MARGIN}V${middle(to) + PORT_OFFSET}H${left(to)}` };
  });
  return {
    height: bottom + backEdges.length * LANE_STEP,
    nodeWidth,
    nodes: pipeline.map((node) => ({ node, x: left(slotOf(node)), y: slotOf(node).row * ROW_STEP })),
    edges: [...forward, ...back],
  };
}

/** A node follows its last source. A node without sources stands right before its first reader. */
function columnsOf(pipeline: Pipeline): Map<GraphNode, number> {
  const columns = new Map<GraphNode, number>();
  const of = (node: GraphNode) => columns.get(node) ?? 0;
  for (const node of pipeline) {
    columns.set(node, Math.max(0, ...node.incoming.filter(isForward).map(({ from }) => of(from) + 1)));
  }
  for (const node of pipeline) {
    if (node.incoming.length === 0) columns.set(node, Math.min(...node.outgoing.map(({ to }) => of(to))) - 1);
  }
  return columns;
}

/** Links two slots through a new slot in each column between them. Returns those, and `to`. */
function link(from: Slot, to: Slot, add: (column: number) => Slot): Slot[] {
  const route = [...Array.from({ length: to.column - from.column - 1 }, (_, index) => add(from.column + 1 + index)), to];
  for (const [index, slot] of route.entries()) {
    const previous = route[index - 1] ?? from;
    previous.after.push(slot);
    slot.before.push(previous);
  }
  return route;
}

/** Sorts each column by the mean row of its neighbors to reduce crossings, then moves slots down to straighten edges. */
function assignRows(columns: Slot[][]): void {
  for (const side of ["before", "after", "before"] as const) {
    for (const column of side === "before" ? columns : columns.toReversed()) {
      const mean = (slot: Slot) => (slot[side].length === 0 ? slot.row : slot[side].reduce((sum, { row }) => sum + row, 0) / slot[side].length);
      column.sort((a, b) => mean(a) - mean(b));
      for (const [row, slot] of column.entries()) slot.row = row;
    }
  }
  for (const column of columns) {
    let free = 0;
    for (const slot of column) {
      slot.row = slot.before.length === 0 ? free : Math.max(free, Math.min(...slot.before.map(({ row }) => row)));
      free = slot.row + 1;
    }
  }
}

function stacked(pipeline: Pipeline, width: number): Drawing {
  const rows = new Map(pipeline.map((node, row) => [node, row]));
  const rowOf = (node: GraphNode) => rows.get(node) ?? 0;
  const edges = pipeline.flatMap(({ outgoing }) => outgoing);
  const distant = edges.filter(({ from, to }) => rowOf(to) !== rowOf(from) + 1);
  const lanes = lanesOf(distant, rowOf);
  const laneMax = Math.max(0, ...lanes.values());
  const laneStep = Math.min(LANE_STEP, (width * LANES_SHARE_MAX) / (laneMax + 1));
  const x = lanes.size === 0 ? 0 : Math.ceil(laneMax * laneStep) + LANE_MARGIN + 2;
  const top = (node: GraphNode) => rowOf(node) * STACKED_ROW_STEP;
  const pathOf = (edge: Edge) => {
    const { from, to, role } = edge;
    const lane = lanes.get(edge);
    if (lane === undefined) return `M${x + (role === "right" ? 40 : 24)} ${top(from) + NODE_HEIGHT}V${top(to)}`;
    const entry = top(to) + NODE_HEIGHT / 2 - (role === "right" || role === "late" ? 0 : PORT_OFFSET);
    return `M${x} ${top(from) + NODE_HEIGHT / 2 + PORT_OFFSET}H${x - LANE_MARGIN - lane * laneStep}V${entry}H${x}`;
  };
  return {
    height: (pipeline.length - 1) * STACKED_ROW_STEP + NODE_HEIGHT,
    nodeWidth: Math.min(STACKED_WIDTH_MAX, width - x),
    nodes: pipeline.map((node) => ({ node, x, y: top(node) })),
    edges: edges.map((edge) => ({ edge, path: pathOf(edge) })),
  };
}

/** Gives each edge a vertical lane, short edges nearest to the nodes. Edges with the same topic and role share one. */
function lanesOf(edges: Edge[], rowOf: (node: GraphNode) => number): Map<Edge, number> {
  const bundles = new Map<string, { first: number; last: number; edges: Edge[] }>();
  for (const edge of edges) {
    const key = `${edge.role} ${(edge.from.type === "topic" ? edge.from : edge.to).name}`;
    const bundle = bundles.get(key) ?? { first: Number.POSITIVE_INFINITY, last: 0, edges: [] };
    bundle.first = Math.min(bundle.first, rowOf(edge.from), rowOf(edge.to));
    bundle.last = Math.max(bundle.last, rowOf(edge.from), rowOf(edge.to));
    bundle.edges.push(edge);
    bundles.set(key, bundle);
  }
  const taken: { first: number; last: number; lane: number }[] = [];
  const lanes = new Map<Edge, number>();
  for (const { first, last, edges: bundled } of [...bundles.values()].sort((a, b) => a.last - a.first - (b.last - b.first))) {
    const used = new Set(taken.filter((other) => other.first <= last && first <= other.last).map(({ lane }) => lane));
    let lane = 0;
    while (used.has(lane)) lane += 1;
    taken.push({ first, last, lane });
    for (const edge of bundled) lanes.set(edge, lane);
  }
  return lanes;
}

import { expect, it } from "vitest";
import { drawingOf, NODE_HEIGHT } from "./drawing";
import { pipelinesOf, type Wiring } from "./graph";

const wire = (name: string, input: string, output: string, right?: string): Wiring => ({
  name,
  input,
  output,
  join: right === undefined ? undefined : { type: "stream-table", kind: "inner", with: right },
});

it("unconnected processors form separate pipelines, and a right side comes right before its join", () => {
  const pipelines = pipelinesOf([wire("enrich", "b", "c", "table"), wire("other", "other", "y"), wire("clean", "a", "b")]);
  expect(pipelines.map((nodes) => nodes.map(({ name }) => name).join(" "))).toEqual(["a clean b table enrich c", "other other y"]);
});

it("a cycle without a source has one back edge", () => {
  const edges = pipelinesOf([wire("there", "a", "b"), wire("back", "b", "a")]).flat().flatMap(({ outgoing }) => outgoing);
  expect(edges.filter(({ isBack }) => isBack).map(({ id }) => id)).toEqual(["processor:back output topic:a"]);
});

it("thirty readers of one topic share a lane on a phone", () => {
  const [pipeline = []] = pipelinesOf(Array.from({ length: 30 }, (_, n) => wire(`p${n}`, "in", `out${n}`)));
  expect(drawingOf(pipeline, 358).nodeWidth).toBeGreaterThan(330);
});

it.each([358, 1232, 20_000])("random graphs fit %i pixels with every edge and without overlap", (width) => {
  let state = 1;
  const random = (count: number) => (state = (state * 48_271) % 2_147_483_647) % count;
  for (let topics = 3; topics < 60; topics += 1) {
    const topic = () => `t${random(topics)}`;
    const processors = Array.from({ length: 30 }, (_, n) => wire(`p${n}`, topic(), topic(), n % 3 === 0 ? topic() : undefined));
    const drawings = pipelinesOf(processors).map((pipeline) => drawingOf(pipeline, width));
    expect(drawings.flatMap(({ edges }) => edges).filter(({ path }) => !path.includes("NaN"))).toHaveLength(70);
    for (const { nodes, nodeWidth, height } of drawings) {
      const outside = nodes.filter(({ x, y }) => x < 0 || x + nodeWidth > width || y < 0 || y + NODE_HEIGHT > height);
      const overlapping = nodes.filter((a) => nodes.some((b) => a !== b && Math.abs(a.x - b.x) < nodeWidth && Math.abs(a.y - b.y) < NODE_HEIGHT));
      expect([outside.length, overlapping.length]).toEqual([0, 0]);
    }
  }
});

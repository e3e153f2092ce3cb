import { expect, it } from "vitest";
import { inletsOf, outputShape, shapingProcessor } from "./flow";

/** A step is `KIND PROCESSOR [TOPIC]`. */
function stepsOf(steps: string[]) {
  return steps.map((step) => step.split(" ")).map(([kind = "", processor, ...topics]) => ({ kind, processor, topics }));
}

const names = (stages: ({ name: string } | undefined)[]) => stages.flatMap((stage) => stage?.name ?? []).join(" ");

/** A stage is `NAME LAST_STEP [INPUT]`. Without an input, it reads a repartition topic. */
function inlets(steps: string[], stages: string[], inputs = ["in"]) {
  const parsed = stages.map((stage) => stage.split(" ")).map(([name = "", last, input = `${name}.repartition`]) => ({ name, input, last_step: Number(last) }));
  const all = inletsOf(inputs, stepsOf(steps), parsed);

  return {
    ways: all.map(({ sources, trackers, reader }) => names([...sources, ...trackers, reader])),
    rights: all.map(({ right }) => right?.name),
    rejecters: all.map(({ rejecters }) => rejecters.join(" ")),
  };
}

it("a processor reads in front of its first step only", () => {
  const { ways, rejecters } = inlets(["filter source", "key source", "aggregate sum", "map sum"], ["source 1 in", "sum 3"]);

  expect(ways).toEqual(["source", "", "sum", "", ""]);
  expect(rejecters).toEqual(["source", "source", "source sum", "sum", ""]);
});

it("processors without a step of their own are not left out", () => {
  expect(inlets(["join paid in"], ["source 0 in", "right 0 in", "paid 0"])).toEqual({
    ways: ["source paid", ""],
    rights: ["right", undefined],
    rejecters: ["source right paid", ""],
  });
  expect(inlets([], ["source - in"]).ways).toEqual(["source"]);
});

it("a join with a format has a processor that keeps the rows of its topic", () => {
  expect(inlets(["join buyer customers"], ["source 0 in", "buyer.right 0 customers", "buyer.read 0", "buyer 0"])).toEqual({
    ways: ["source buyer.read buyer", ""],
    rights: ["buyer.right", undefined],
    rejecters: ["source buyer.right buyer.read buyer", ""],
  });
});

it("the processors that track a table's rows follow their last step", () => {
  const steps = ["key source", "table source", "join buyer customers", "key buyer", "aggregate sum", "filter sum"];
  const stages = ["source 1 in", "table 1", "right 2 customers", "buyer 3", "buyer.rows 3", "sum 5", "sum.rows 5"];
  const { ways, rejecters } = inlets(steps, stages);

  expect(ways).toEqual(["source", "", "table buyer", "", "buyer.rows sum", "", "sum.rows"]);
  expect(rejecters).toEqual(["source", "source table", "source right buyer", "buyer buyer.rows", "buyer sum", "sum sum.rows", ""]);
});

it("the processor of each input runs the first steps", () => {
  const { ways, rejecters } = inlets(["filter second", "aggregate sum"], ["first 0 web", "second 0 app", "sum 1"], ["web", "app"]);

  expect(ways).toEqual(["first second", "sum", ""]);
  expect(rejecters).toEqual(["first second", "first second sum", ""]);
});

it("an unfinished change relates nothing", () => {
  expect(inlets(["filter"], ["source 0 in"]).ways).toEqual(["", ""]);
});

it("a result replaces another only while its key and window identify it", () => {
  const shape = (...kinds: string[]) => outputShape(stepsOf(kinds), "windows");
  expect(shape("explode", "key", "aggregate", "lookup", "map")).toBe("windows");
  expect(shape("aggregate", "key", "aggregate")).toBe("windows");
  for (const kind of ["key", "explode", "script", "wasm"]) expect(shape("aggregate", kind, "map")).toBe("records");
});

it("the results of a table are rows, with the windows of an aggregate before it", () => {
  expect(outputShape(stepsOf(["table", "script"]), "records")).toBe("keys");
  expect(outputShape(stepsOf(["aggregate", "table", "script"]), "windows")).toBe("window-rows");

  const shaping = (...steps: string[]) => shapingProcessor(stepsOf(steps), [{ name: "last" }]);
  expect(shaping("key source", "aggregate sum", "table sum", "filter sum")).toBe("sum");
  expect(shaping("aggregate sum", "table sum", "aggregate again")).toBe("again");
  expect(shaping("aggregate sum", "key sum", "table sum")).toBe("last");
  expect(shaping("table source")).toBe("last");
});

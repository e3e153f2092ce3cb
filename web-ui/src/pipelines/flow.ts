// Relates a pipeline's steps to the processors that run them.
//
// Processors are listed upstream first. Those that are not the `processor` of any step are placed by their input and position:
//
//   from ─► source ─► repartition ─► join ─► repartition ─► tracker ─► repartition ─► aggregate …
//                          ▲
//   the join's topic ─► right
import { hasWindows, type Shape } from "../processors/kinds";

interface Step {
  kind: string;
  /** Missing during an unfinished change. */
  processor?: string | null;
  topics: string[];
}

interface Stage {
  name: string;
  input: string;
  last_step: number | null;
}

/** The way into a step, or into the output topic. */
export interface Inlet<S> {
  /** The processors that read the pipeline's inputs. Only the first inlet has any. */
  sources: S[];
  /** Those without a step that track the rows of a table on this way. */
  trackers: S[];
  /** The step's processor, if this is its first step and it reads a repartition topic. */
  reader: S | undefined;
  /** The processor that reads the other topic of a join. */
  right: S | undefined;
  /** The processors whose dead letters can have the step's rejections. */
  rejecters: string[];
}

const NO_INLET: Inlet<never> = { sources: [], trackers: [], reader: undefined, right: undefined, rejecters: [] };

/** One inlet for each step, and a last one for the output. */
export function inletsOf<S extends Stage>(inputs: string[], steps: Step[], stages: S[]): Inlet<S>[] {
  const positions = steps.map(({ processor }) => stages.findIndex(({ name }) => name === processor));
  if (positions.includes(-1)) return [...steps.map(() => NO_INLET), NO_INLET];

  // With a format, a second processor is between the topic of a join and the join.
  const rights = steps.map(({ kind, topics }, index) => {
    const position = positions[index] ?? 0;
    const before = kind === "join" ? stages.slice(Math.max(0, position - 2), position) : [];
    const isFirst = (stage: S, at: number) => topics.includes(stage.input) && before.slice(at + 1).every(({ name }) => name.endsWith(".read"));
    const first = before.findLastIndex(isFirst);
    return first === -1 ? [] : before.slice(first);
  });
  const line = stages.filter((stage) => !rights.flat().includes(stage));
  const sources = line.filter(({ input }) => inputs.includes(input));
  const trackers = line.filter((stage) => !sources.includes(stage) && !steps.some(({ processor }) => processor === stage.name));
  const trackersAfter = (index: number) => trackers.filter(({ last_step: last }) => last === index);

  // Each input has a processor of its own for the first steps.
  const runnersOf = (index: number) => {
    const stage = stages[positions[index] ?? -1];
    return stage === undefined || sources.includes(stage) ? sources : [stage];
  };

  const inlets = steps.map((_, index): Inlet<S> => {
    const runners = runnersOf(index);
    const previous = runnersOf(index - 1);
    const reader = runners[0] === previous[0] ? undefined : runners[0];
    const [right, ...readers] = rights[index] ?? [];

    // The processors before a step with state prepare its records, and a tracker writes the rows of the step before it.
    const rejecting = new Set([...previous, right, ...readers, ...runners, ...trackersAfter(index)]);
    const rejecters = stages.filter((stage) => rejecting.has(stage)).map(({ name }) => name);

    return { sources: index === 0 ? sources : [], trackers: [...trackersAfter(index - 1), ...readers], reader, right, rejecters };
  });
  return [...inlets, { ...NO_INLET, sources: steps.length === 0 ? sources : [], trackers: trackersAfter(steps.length - 1) }];
}

/** After these steps, two different results can have the same key and window. */
export const RESHAPING = new Set(["key", "explode", "script", "wasm"]);
/** A `table` after one of these steps identifies a row by its key alone. */
const WITHOUT_WINDOWS = new Set(["key", "wasm", "join", "dedupe", "sort"]);

/** The processor that tells the windows of the results. In a table, later processors only pass them on. */
export function shapingProcessor(steps: Omit<Step, "topics">[], stages: Pick<Stage, "name">[]): string | undefined {
  const table = steps.findIndex(({ kind }) => kind === "table");
  const aggregate = steps.findLastIndex(({ kind }) => kind === "aggregate");
  const last = stages.at(-1)?.name;

  if (table < 0 || steps.slice(aggregate + 1, table).some(({ kind }) => WITHOUT_WINDOWS.has(kind))) return last;
  return steps[aggregate]?.processor ?? last;
}

/** What a record of the output replaces, given the shape of the shaping processor's own results. */
export function outputShape(steps: Pick<Step, "kind">[], own: Shape): Shape {
  if (steps.some(({ kind }) => kind === "table")) return hasWindows(own) ? "window-rows" : "keys";

  const following = steps.slice(steps.findLastIndex(({ kind }) => kind === "aggregate" || kind === "join") + 1);
  return following.some(({ kind }) => RESHAPING.has(kind)) ? "records" : own;
}

/** For example `filter` or `aggregate per-minute`. */
export function titleOf({ kind, name }: { kind: string; name?: string | null }): string {
  return name && name !== kind ? `${kind} ${name}` : kind;
}

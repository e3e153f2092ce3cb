// Relates a pipeline's steps to the processors that run them.
import type { Shape } from "../processors/kinds";

interface Step {
  kind: string;
  /** Missing during an unfinished change. */
  processor?: string | null;
}

interface Stage {
  name: string;
  input: string;
}

/** The way into a step, or into the output topic. */
export interface Inlet<S> {
  /** The processors that read a topic on this way, upstream first. Empty between two steps of one processor. */
  readers: S[];
  /** The processor that reads the other topic of a join. */
  right: S | undefined;
  /** The processors whose dead letters can have the step's rejections. The writers of a repartition topic check keys for it. */
  rejecters: string[];
}

const NO_INLET: Inlet<never> = { readers: [], right: undefined, rejecters: [] };

/** One inlet for each step, and a last one for the output. */
export function inletsOf<S extends Stage>(pipeline: string, steps: Step[], stages: S[]): Inlet<S>[] {
  const named = (name: string) => stages.filter((stage) => stage.name === name);
  // A first processor without a step of its own only repartitions or copies.
  const source = steps.some(({ processor }) => processor === `${pipeline}.source`) ? [] : named(`${pipeline}.source`);
  const inlets = steps.map(({ kind, processor }, index): Inlet<S> => {
    if (!processor) return NO_INLET;
    const previous = index === 0 ? source[0]?.name : steps[index - 1]?.processor;
    if (previous === processor) return { readers: [], right: undefined, rejecters: [processor] };
    const [right] = kind === "join" ? named(`${processor}.right`) : [];
    return {
      readers: (index === 0 ? source : []).concat(named(processor)),
      right,
      rejecters: [previous, right?.name, processor].filter((name) => typeof name === "string"),
    };
  });
  return [...inlets, { ...NO_INLET, readers: steps.length === 0 ? source : [] }];
}

/** After these steps, two different results can have the same key and window. */
const RESHAPING = new Set(["key", "explode", "script", "wasm"]);

/** What a record of the output replaces, given the shape of the last processor's own results. */
export function outputShape(steps: Pick<Step, "kind">[], last: Shape): Shape {
  const aggregate = steps.findLastIndex(({ kind }) => kind === "aggregate");
  const following = steps.slice(Math.max(aggregate, steps.findLastIndex(({ kind }) => kind === "join")) + 1);
  return following.some(({ kind }) => RESHAPING.has(kind)) ? "records" : last;
}

/** For example `filter` or `aggregate per-minute`. */
export function titleOf({ kind, name }: { kind: string; name?: string | null }): string {
  return name && name !== kind ? `${kind} ${name}` : kind;
}

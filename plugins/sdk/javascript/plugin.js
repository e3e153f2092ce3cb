// The plugin kinds. Each function checks a definition, so that mistakes fail the build.

/** @import { Clock } from "./host.js" */
/** @import { Output } from "./output.js" */
/** @import { Row } from "./rows.js" */
/** @import { Bytes } from "./text.js" */

/**
 * @typedef {object} Descriptor
 * @property {string} name
 * @property {string} [version]
 * @property {string} [doc]
 * @property {Record<string, { doc: string, default?: string, required?: boolean, secret?: boolean }>} [parameters]
 * @property {() => void} [start] Runs once per instance, after `config` is filled. Throw to refuse the configuration.
 */

/** @typedef {{ clock: Clock, at: number, key: Uint8Array, tag: string }} Timer */

/**
 * @typedef {object} Transform
 * @property {string[]} [stores]
 * @property {(row: Row, output: Output) => void} transform Throw to reject the row. Its output and its
 *   changes to stores and timers are dropped.
 * @property {(timer: Timer, output: Output) => void} [onTimer]
 */

/**
 * @typedef {object} Firing A request to emit one window's result.
 * @property {Uint8Array} key
 * @property {number} start
 * @property {number} end
 * @property {number} timestamp The greatest event time in the window.
 * @property {"on-time" | "early" | "late"} reason
 */

/**
 * @template Input, Accumulator
 * @typedef {object} Aggregator
 * @property {(row: Row) => { key?: Bytes | null, timestamp?: number }} [assign] Replaces a row's key or event time.
 * @property {(row: Row) => Input} read Throw to reject the row.
 * @property {() => Accumulator} begin
 * @property {(accumulator: Accumulator, input: Input) => Accumulator} fold
 * @property {(left: Accumulator, right: Accumulator) => Accumulator} merge
 * @property {(firing: Firing, accumulator: Accumulator, output: Output) => void} [fire] The default emits the key and
 *   the accumulator as JSON, or the result of `encode`.
 * @property {(accumulator: Accumulator) => Bytes} [encode] The default keeps the types of the accumulator.
 * @property {(bytes: Uint8Array) => Accumulator} [decode]
 */

/**
 * @typedef {object} Joiner
 * @property {(left: Row | null, right: Row | null, output: Output) => void} join Throw to reject the match.
 */

/**
 * @typedef {object} Validator
 * @property {(topic: string, row: Row) => void} validate Throw to reject the row.
 */

/**
 * @typedef {object} Partitioner
 * @property {(row: Row, partitionCount: number) => number | null | undefined} partition Return undefined or -1 to
 *   leave the choice to the producer.
 */

/**
 * @typedef {object} Serde Converts between a JSON value and bytes. An integer beyond 2^53 is a BigInt.
 * @property {(value: any) => Bytes} encode Throw to refuse the value.
 * @property {(bytes: Uint8Array) => unknown} decode Throw to refuse the bytes.
 */

/** @typedef {{ world: string, definition: any }} Plugin */

/** @type {Record<string, Record<string, string>>} What an error says about each function that a kind can lack. */
const SIGNATURES = {
  transform: { transform: "(row, output), which emits the results for one row" },
  aggregator: {
    read: "(row), which returns the input of fold",
    begin: "(), which returns an empty accumulator",
    fold: "(accumulator, input), which adds one input and returns the accumulator",
    merge: "(left, right), which returns two accumulators combined, because a window can be computed in parts",
    encode: "(accumulator), which returns the bytes that decode reads",
    decode: "(bytes), which returns the accumulator that encode has stored",
  },
  joiner: { join: "(left, right, output), which emits the results for one match" },
  validator: { validate: "(topic, row), which throws to reject the row" },
  partitioner: { partition: "(row, partitionCount), which returns the number of a partition" },
  serde: { encode: "(value), which returns the bytes to store", decode: "(bytes), which returns the value" },
};

/** The start of an async function after the build has rewritten it. */
const REWRITTEN_ASYNC = /^[^)]*\)\s*(?:=>|\{\s*return) __async\w*\(/;

export class DefinitionError extends TypeError {
  /**
   * @param {string} kind The function that has refused the definition.
   * @param {string} message
   */
  constructor(kind, message) {
    super(message);
    this.kind = kind;
  }
}

/** @param {Descriptor & Transform} definition */
export function transform(definition) {
  return { world: "processor", definition: checked("transform", definition) };
}

/**
 * @template Input, Accumulator
 * @param {Descriptor & Aggregator<Input, Accumulator>} definition
 */
export function aggregator(definition) {
  const world = definition.assign ? "keyed-aggregator" : "window-aggregator";
  const coding = definition.encode || definition.decode ? ["encode", "decode"] : [];
  return { world, definition: checked("aggregator", definition, ["read", "begin", "fold", "merge", ...coding]) };
}

/** @param {Descriptor & Joiner} definition */
export function joiner(definition) {
  return { world: "joiner", definition: checked("joiner", definition) };
}

/** @param {Descriptor & Validator} definition */
export function validator(definition) {
  return { world: "validator", definition: checked("validator", definition) };
}

/** @param {Descriptor & Partitioner} definition */
export function partitioner(definition) {
  return { world: "partitioner", definition: checked("partitioner", definition) };
}

/** @param {Descriptor & Serde} definition */
export function serde(definition) {
  return { world: "serde", definition: checked("serde", definition) };
}

/**
 * @param {any} exported The default export of a file.
 * @returns {Plugin}
 */
export function asPlugin(exported) {
  if (typeof exported?.world === "string" && exported.definition) return exported;

  const kinds = "transform, aggregator, joiner, validator, partitioner or serde";
  throw new Error(`the file needs \`export default\` with the result of ${kinds}`);
}

/**
 * @param {string} kind
 * @param {Record<string, any>} definition
 * @returns {any}
 */
function checked(kind, definition, functions = Object.keys(SIGNATURES[kind])) {
  if (typeof definition.name !== "string") throw new DefinitionError(kind, `the ${kind} needs a name`);

  const missing = functions.filter((name) => typeof definition[name] !== "function");
  if (missing.length > 0) {
    const needs = missing.map((name) => `the function ${name}${SIGNATURES[kind][name]}`);
    throw new DefinitionError(kind, `the ${kind} needs ${needs.join("; and ")}`);
  }

  for (const [name, member] of Object.entries(definition)) {
    const isAsync = typeof member === "function" && REWRITTEN_ASYNC.test(String(member));
    if (isAsync) throw new DefinitionError(kind, `the function ${name} cannot be async`);
  }
  return definition;
}

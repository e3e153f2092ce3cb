// The pipeline step `script`: a transform that calls a function with each record, and writes what it returns.
//
// A record writes nothing until its function has returned and its results and state are encoded, so an exception
// changes nothing. The store has the state of each key, or with expiry `[stream time at the key's last record, state]`.

import { framesOf, report } from "../errors.js";
import { Store, cancelTimer, config, imported, setTimer } from "../host.js";
import { hasLongNumber, parseJson, toJson } from "../json.js";
import { Arena, Batch, NULL, slice } from "../rows.js";
import { lossyText } from "../runtime/buffer.js";
import { fromStored, toStored } from "../stored.js";
import { textOrBytes, toBytes, toText } from "../text.js";
import { digitsOf } from "./digits.js";

/** @import { Loaded, Packed, Rejection } from "../exports.js" */
/** @import { Restore } from "../json.js" */
/** @import { Bytes } from "../text.js" */
/** @typedef {{ key: Bytes | null, value: unknown, headers: object, timestamp_ms: number }} StepRecord */
/** @typedef {(record: StepRecord, state?: object) => any} Handler */

/** As for the step `explode`. */
const RESULTS_MAX = 10_000;
const STORE = "state";
const NO_HEADERS = Object.freeze({});
const { Iterator } = /** @type {any} */ (globalThis);

/**
 * @param {any} handler
 * @param {{ state: boolean, expire_after_ms?: number | null }} options
 * @returns {Loaded}
 */
export function scriptStep(handler, options) {
  if (typeof handler !== "function") throw new Error("the script needs `export default` with a function of the record");
  if (handler.length > 1 && !options.state) throw new Error("the function takes a state, which needs `state: true`");

  const states = options.state ? new States(options.expire_after_ms ?? null) : null;
  return {
    world: "processor",
    definition: {
      name: "script",
      doc: "Runs the code of a pipeline's script step.",
      parameters: {
        script_lines_above: { doc: "Is added to the lines in errors.", default: "0" },
      },
      stores: states ? [STORE] : [],
      transform: handler,
    },
    processing: {
      process: (/** @type {Packed} */ packed) => process(new Batch(packed), handler, states),
      onTimers(fired) {
        for (const { key, at } of fired) states?.expire(key, Number(at));
      },
    },
  };
}

/** @type {(batch: Batch, handler: Handler, states: States | null) => Rejection[]} */
function process(batch, handler, states) {
  const { arena, spans, timestamps, length } = batch;
  const keys = batch.decodeKeys();
  const texts = batch.texts ?? batch.decodeValues();
  const hasHeaders = batch.headerIndex.length > 0;
  const origins = [];
  const results = [];
  const rejections = [];
  // A key that lags behind the others is not idle, so its expiry counts from stream time.
  let streamTime = states ? Number(imported("context").streamTime()) : 0;

  // A call costs the interpreter as much as a simple script's work, so the usual record takes few of them.
  for (let row = 0; row < length; row++) {
    const time = Number(timestamps[row]);
    if (time > streamTime) streamTime = time;

    try {
      const key = keys[row] || (spans[4 * row + 1] === NULL ? null : content(arena, spans, 4 * row));
      const text = texts[row] || content(arena, spans, 4 * row + 2);
      if (text === null) {
        if (key !== null) states?.remove(key);
        origins.push(row);
        results.push(null);
        continue;
      }

      const isLong = hasLongNumber(arena, spans[4 * row + 2], spans[4 * row + 3]);
      /** @type {unknown} */
      let value = text;
      try {
        if (typeof text === "string") value = isLong ? parseJson(text) : JSON.parse(text);
      } catch (error) {
        if (!(error instanceof SyntaxError)) throw error;
      }

      const headers = hasHeaders ? headersOf(batch, row) : NO_HEADERS;
      const record = { key, value, headers, timestamp_ms: time };
      const entry = states?.read(slice(arena, spans, 4 * row), streamTime);

      const returned = handler(record, entry?.state);
      const values =
        returned === undefined ? undefined : encodeAll(returned, isLong && value !== text ? digitsOf(text) : undefined);
      if (record.key !== key || record.headers !== headers || record.timestamp_ms !== time) {
        throw new TypeError("a script can change only the value of a record; a `key` step sets the key");
      }

      if (entry) states?.write(entry, streamTime);
      if (!values) continue;
      for (let index = 0; index < values.length; index++) {
        origins.push(row);
        results.push(values[index]);
      }
    } catch (error) {
      const frames = framesOf(error);
      const line = frames[0]?.line ?? Number(config.script_lines_above) + 1;
      rejections.push({ row, reason: `line ${line}: ${report(error, frames)}` });
    }
  }

  if (results.length > 0) emit(batch, origins, results);
  return rejections;
}

/**
 * Text, or else a copy of the bytes, which the script may change.
 * @type {(arena: Uint8Array, spans: Int32Array, at: number) => Bytes | null}
 */
function content(arena, spans, at) {
  const bytes = slice(arena, spans, at);
  return bytes && textOrBytes(bytes.slice());
}

/** @type {(batch: Batch, row: number) => object} */
function headersOf({ arena, headerIndex, headerSpans }, row) {
  const entries = [];
  for (let header = headerIndex[row]; header < headerIndex[row + 1]; header++) {
    const name = lossyText(slice(arena, headerSpans, 4 * header) ?? new Uint8Array());
    entries.push([name, content(arena, headerSpans, 4 * header + 2)]);
  }
  return Object.freeze(Object.fromEntries(entries));
}

/** @type {(returned: any, digits: Restore | undefined) => (Bytes | null)[]} */
function encodeAll(returned, digits) {
  if (typeof returned?.next !== "function" || !(returned instanceof Iterator)) return [encode(returned, digits)];

  const values = [];
  let count = 0;
  for (const value of returned) {
    if (++count > RESULTS_MAX) throw new RangeError(`the script makes more than ${RESULTS_MAX} records of one`);
    if (value !== undefined) values.push(encode(value, digits));
  }
  return values;
}

/**
 * As in the step `map`, null is a tombstone, bytes are written as they are, and anything else as JSON.
 * @param {unknown} value
 * @param {Restore | undefined} digits
 */
function encode(value, digits) {
  if (value === null) return null;
  return value instanceof Uint8Array ? new Uint8Array(value) : toJson(value, digits);
}

/**
 * Writes all results with two calls to the host. No row is forwarded, because one with a schema would keep its encoding.
 * @type {(batch: Batch, origins: number[], values: (Bytes | null)[]) => void}
 */
function emit(batch, origins, values) {
  // The keys stay where they are in the batch. The texts follow it, divided by U+0000, which JSON never contains.
  const joined = values.filter((value) => typeof value === "string").join("\0");
  const texts = toBytes(`${joined}\0`);
  const isAscii = texts.length === joined.length + 1;
  const arena = new Arena();
  arena.append([], batch.arena);
  arena.append([], texts);

  /** @type {number[]} */
  const spans = [];
  const inputs = batch.spans;
  const base = batch.arena.length;
  for (let index = 0, start = 0; index < values.length; index++) {
    const at = 4 * origins[index];
    const value = values[index];
    if (typeof value === "string") {
      const length = isAscii ? value.length : texts.indexOf(0, start) - start;
      spans.push(inputs[at], inputs[at + 1], base + start, length);
      start += length + 1;
    } else {
      spans.push(inputs[at], inputs[at + 1]);
      arena.append(spans, value);
    }
  }

  const inherited = { outputs: [], partitions: [], timestamps: [], headerIndex: [], headerSpans: [] };
  imported("output").emit({ ...inherited, origins, spans, arena: arena.bytes() });
}

/** @typedef {{ key: Uint8Array, text: string | null, state: object, latest: number }} Entry */

class States {
  #store = new Store(STORE);
  #expireAfterMs;

  /** @param {number | null} expireAfterMs */
  constructor(expireAfterMs) {
    this.#expireAfterMs = expireAfterMs;
  }

  /** @type {(key: Uint8Array | null, time: number) => Entry} */
  read(key, time) {
    if (key === null) throw "the record has no key; give it one with a `key` step";

    const bytes = this.#store.get(key);
    const text = bytes && toText(bytes);
    const stored = text === null ? {} : fromStored(text);
    if (!Array.isArray(stored)) return { key, text, state: stored, latest: -Infinity };

    // An edit of the pipeline may have lowered the limit since the timer was set.
    const isExpired = stored[0] + (this.#expireAfterMs ?? Infinity) <= time;
    return { key, text, state: isExpired ? {} : stored[1], latest: stored[0] };
  }

  /** @type {(entry: Entry, time: number) => void} */
  write({ key, text, state, latest }, time) {
    if (Reflect.ownKeys(state).length === 0) {
      if (text !== null) this.remove(key);
      return;
    }

    // A record that is out of order must not bring the expiry forward.
    const stored = toStored(this.#expireAfterMs === null ? state : [Math.max(latest, time), state]);
    if (stored !== text) this.#store.put(key, stored);
    if (this.#expireAfterMs !== null && time > latest) setTimer("event-time", time + this.#expireAfterMs, key);
  }

  /** @param {Bytes} key */
  remove(key) {
    this.#store.remove(key);
    if (this.#expireAfterMs !== null) cancelTimer("event-time", key);
  }

  /**
   * An edit of the pipeline may have raised or removed the limit since the timer was set.
   * @type {(key: Uint8Array, at: number) => void}
   */
  expire(key, at) {
    if (this.#expireAfterMs === null) return;

    const due = this.read(key, at).latest + this.#expireAfterMs;
    if (due > at) setTimer("event-time", due, key);
    else if (due !== -Infinity) this.#store.remove(key);
  }
}

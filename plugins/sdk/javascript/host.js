// Host functions available to plugins. They work from `start` onwards, not while the module loads.

import { toBytes } from "./text.js";

/** @import { Bytes } from "./text.js" */
/** @typedef {"event-time" | "wall-clock"} Clock */

/** Entries that `Store.scan` reads with one call to the host. */
const PAGE_ENTRIES = 256;
const LEVELS = ["trace", "debug", "info", "warn", "error"];
const CLOCKS = ["event-time", "wall-clock"];

/**
 * The WIT imports of the plugin's world, by interface name.
 * @type {Record<string, any>}
 */
export const imports = {};

/**
 * The values of the declared parameters. An optional parameter without a value or a default is undefined.
 * @type {Record<string, string>}
 */
export const config = {};

/**
 * What the plugin has asked for during its build, when there is no host.
 * @type {Set<"clock" | "log" | "random">}
 */
export const missed = new Set();

/** @param {string} name */
export function imported(name) {
  const found = imports[name];
  if (!found) throw new Error(`the host interface ${name} is not available before start, or to this kind of plugin`);
  return found;
}

/**
 * A value that does not fit its WIT type would trap without a message.
 * @param {string} what
 * @param {string} value
 * @param {string[]} choices
 */
function oneOf(what, value, choices) {
  if (!choices.includes(value)) throw new TypeError(`the ${what} must be one of ${choices.join(", ")}, not ${value}`);
  return value;
}

/**
 * Logs a message. The host limits the bytes logged per second.
 * @param {"trace" | "debug" | "info" | "warn" | "error"} level
 * @param {string} message
 */
export function log(level, message) {
  imported("log").log(oneOf("log level", level, LEVELS), String(message).toWellFormed(), []);
}

/**
 * Adds to a counter metric.
 * @param {string} name
 */
export function count(name, delta = 1) {
  imported("metrics").count(String(name), BigInt(delta), []);
}

/** Wall-clock time in milliseconds since 1970. Results that depend on it change when rows are reprocessed. */
export function now() {
  return Number(imported("context").now());
}

/** A random seed that is the same for the same task and rows. */
export function seed() {
  return Number(imported("context").seed());
}

/**
 * Schedules a transform's `onTimer`. Replaces a timer with the same clock, key and tag.
 * @param {Clock} clock
 * @param {number} at Milliseconds since 1970.
 * @param {Bytes} key
 */
export function setTimer(clock, at, key, tag = "") {
  imported("timers").set(oneOf("clock", clock, CLOCKS), BigInt(at), toBytes(key), String(tag));
}

/**
 * @param {Clock} clock
 * @param {Bytes} key
 */
export function cancelTimer(clock, key, tag = "") {
  imported("timers").cancel(oneOf("clock", clock, CLOCKS), toBytes(key), String(tag));
}

/** A transform's durable key-value store. Writes are committed together with the task's position and output. */
export class Store {
  #name;
  /** @type {any} */
  #handle;

  /** @param {string} name One of the plugin's `stores`. */
  constructor(name) {
    this.#name = String(name);
  }

  /** The store is opened on first use, so that it can be a constant of the module. */
  get #opened() {
    return (this.#handle ??= imported("state").Store.open(this.#name));
  }

  /**
   * @param {Bytes} key
   * @returns {Uint8Array | null}
   */
  get(key) {
    return this.#opened.get(toBytes(key)) ?? null;
  }

  /**
   * @param {Bytes} key
   * @param {Bytes} value
   * @param {number} [ttlMs] The value expires after this much wall-clock time.
   */
  put(key, value, ttlMs) {
    this.#opened.put(toBytes(key), toBytes(value), ttlMs === undefined ? null : BigInt(ttlMs));
  }

  /**
   * Adds to a counter and returns its new value.
   * @param {Bytes} key
   * @param {number} delta
   */
  add(key, delta) {
    return Number(this.#opened.add(toBytes(key), BigInt(delta)));
  }

  /** @param {Bytes} key */
  remove(key) {
    this.#opened.remove(toBytes(key));
  }

  /**
   * Keys and values in key order, from `start` up to but excluding `end`.
   * @param {Bytes} [start]
   * @param {Bytes} [end]
   * @returns {Generator<[Uint8Array, Uint8Array]>}
   */
  *scan(start = "", end) {
    let next = toBytes(start);
    for (;;) {
      const page = this.#opened.scan(next, end === undefined ? null : toBytes(end), PAGE_ENTRIES, false);
      yield* page.entries;
      if (!page.more) return;
      next = Uint8Array.from([...page.entries.at(-1)[0], 0]);
    }
  }
}

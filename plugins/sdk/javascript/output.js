// Collects the rows that a plugin writes and passes them to the host as columns.
// The rows of one output keep the order in which they were written.

import { imported } from "./host.js";
import { Arena, Row } from "./rows.js";

/** @import { Bytes } from "./text.js" */

/**
 * @typedef {object} EmitOptions
 * @property {number} [output] 0 is the output topic. The deployment's extra outputs follow.
 * @property {[string, Bytes | null][]} [headers] Added after the headers that the row inherits.
 * @property {number} [timestamp] The default is the timestamp of the current row, match or window.
 */

export class Output {
  /**
   * The row, match or firing that new rows derive from. Timers have none. The SDK sets this.
   * @type {number | null}
   */
  origin = null;
  #emitted = new Columns();
  /**
   * Input rows by output. These and new rows are never pending together, which keeps the order.
   * @type {Map<number, number[]>}
   */
  #forwarded = new Map();

  /**
   * Writes a new row.
   * @param {Bytes | null} key
   * @param {Bytes | null} value
   * @param {EmitOptions} [options]
   */
  emit(key, value, { output = 0, headers, timestamp } = {}) {
    // The columns change only after everything that can throw, so that a rejected row leaves them consistent.
    checkOutput(output);
    const at = timestamp === undefined ? undefined : BigInt(timestamp);
    if (this.#forwarded.size > 0) this.#flushForwarded();
    // A column has a value for every row of a call to the host, or for none.
    if ((at === undefined) === this.#emitted.timestamps.length > 0) this.#flushEmitted();
    const rows = this.#emitted;
    /** @type {number[]} */
    const spans = [];
    rows.arena.append(spans, key);
    rows.arena.append(spans, value);
    for (const [name, header] of headers ?? []) {
      rows.arena.append(spans, name);
      rows.arena.append(spans, header);
    }
    if (spans.length > 4) rows.headerSpans.push(...spans.splice(4));
    rows.spans.push(spans[0], spans[1], spans[2], spans[3]);
    rows.headerIndex.push(rows.headerSpans.length / 4);
    rows.outputs.push(output);
    if (at !== undefined) rows.timestamps.push(at);
    if (this.origin !== null) rows.origins.push(this.origin);
  }

  /**
   * Writes an input row without copying it. Only a transform can forward rows.
   * @param {Row} row
   */
  forward(row, output = 0) {
    if (!(row instanceof Row)) throw new TypeError("forward takes an input row; use emit for a key and a value");
    const rows = this.#forwarded.get(output);
    if (rows) {
      rows.push(row.index);
      return;
    }
    checkOutput(output);
    this.#flushEmitted();
    this.#forwarded.set(output, [row.index]);
  }

  /** Passes pending rows to the host. The SDK calls this at the end of each call. */
  flush() {
    this.#flushEmitted();
    this.#flushForwarded();
  }

  #flushEmitted() {
    const rows = this.#emitted;
    if (rows.outputs.length === 0) return;
    this.#emitted = new Columns();
    const headerIndex = rows.headerSpans.length > 0 ? rows.headerIndex : [];
    imported("output").emit({ ...rows, headerIndex, partitions: [], arena: rows.arena.bytes() });
  }

  #flushForwarded() {
    for (const [output, rows] of this.#forwarded) imported("output").forward(output, rows);
    this.#forwarded.clear();
  }
}

/** @param {number} output */
function checkOutput(output) {
  if (output >>> 0 !== output) throw new TypeError(`the output must be a number from 0 on, not ${output}`);
}

class Columns {
  /** @type {number[]} */ outputs = [];
  /** @type {bigint[]} */ timestamps = [];
  /** @type {number[]} */ origins = [];
  /** @type {number[]} */ spans = [];
  /** @type {number[]} */ headerSpans = [];
  headerIndex = [0];
  arena = new Arena();
}

// Row access to a columnar batch. A row reads a column only when it is asked for it.

import { toBytes, toText } from "./text.js";

/** @import { Bytes } from "./text.js" */

/**
 * @typedef {object} Batch The WIT record `batch`.
 * @property {number} input
 * @property {number} partition
 * @property {bigint} baseOffset
 * @property {ArrayLike<number>} offsetDeltas
 * @property {ArrayLike<bigint>} timestamps
 * @property {ArrayLike<number>} spans
 * @property {ArrayLike<number>} headerIndex
 * @property {ArrayLike<number>} headerSpans
 * @property {Uint8Array} arena
 */

/**
 * The span length that represents null, and the row index that represents no row. It is 0xffffffff in the WIT, but
 * componentize-qjs converts every u32 as a signed number.
 */
export const NULL = -1;

export class Row {
  #batch;

  /**
   * @param {Batch} batch
   * @param {number} index
   */
  constructor(batch, index) {
    this.#batch = batch;
    this.index = index;
  }

  get key() {
    return slice(this.#batch.arena, this.#batch.spans, 4 * this.index);
  }

  get value() {
    return slice(this.#batch.arena, this.#batch.spans, 4 * this.index + 2);
  }

  /** The value as text. Throws if it is null or not UTF-8. */
  text() {
    const value = this.value;
    if (value === null) throw new Error("the value is null");
    return toText(value);
  }

  /** The parsed value. Throws if it is null or not JSON. */
  json() {
    const text = this.text();
    try {
      return JSON.parse(text);
    } catch (cause) {
      throw new Error(`the value is not JSON: ${/** @type {Error} */ (cause).message}`, { cause });
    }
  }

  /** Milliseconds since 1970. */
  get timestamp() {
    return Number(this.#batch.timestamps[this.index]);
  }

  get offset() {
    return Number(this.#batch.baseOffset) + this.#batch.offsetDeltas[this.index];
  }

  get partition() {
    return this.#batch.partition;
  }

  /** The index of the row's topic among the processor's inputs. */
  get input() {
    return this.#batch.input;
  }

  /** Names and values, in order. */
  get headers() {
    const { arena, headerIndex, headerSpans } = this.#batch;
    /** @type {[string, Uint8Array | null][]} */
    const headers = [];
    if (headerIndex.length === 0) return headers;
    for (let header = headerIndex[this.index]; header < headerIndex[this.index + 1]; header++) {
      const name = slice(arena, headerSpans, 4 * header) ?? new Uint8Array();
      headers.push([toText(name), slice(arena, headerSpans, 4 * header + 2)]);
    }
    return headers;
  }
}

/** Collects the bytes that spans refer to. */
export class Arena {
  #bytes = new Uint8Array(0);
  #length = 0;

  /**
   * Appends data and adds its span to `spans`.
   * @param {number[]} spans
   * @param {Bytes | null | undefined} data
   */
  append(spans, data) {
    if (data === null || data === undefined) {
      spans.push(0, NULL);
      return;
    }
    const bytes = toBytes(data);
    const end = this.#length + bytes.length;
    if (end > this.#bytes.length) {
      const grown = new Uint8Array(2 * end);
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    this.#bytes.set(bytes, this.#length);
    spans.push(this.#length, bytes.length);
    this.#length = end;
  }

  bytes() {
    return this.#bytes.slice(0, this.#length);
  }
}

/**
 * @param {Uint8Array} arena
 * @param {ArrayLike<number>} spans
 * @param {number} at
 */
function slice(arena, spans, at) {
  const length = spans[at + 1];
  return length === NULL ? null : arena.subarray(spans[at], spans[at] + length);
}

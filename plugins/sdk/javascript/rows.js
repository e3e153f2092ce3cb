// Row access to a columnar batch. A row reads a column only when it is asked for it.

import { imported } from "./host.js";
import { hasLongNumber, parseJson } from "./json.js";
import { toBytes, toText } from "./text.js";

/** @import { Bytes } from "./text.js" */

/**
 * The span length that represents null, and the row index that represents no row. It is 0xffffffff in the WIT, but
 * componentize-qjs converts every u32 as a signed number.
 */
export const NULL = -1;

/** The values of a larger batch are decoded one by one, because their text can take four times the memory. */
const DECODED_TOGETHER_BYTES_MAX = 3 << 20;
/** @type {string[]} */
const NO_TEXTS = [];

/** Views of the columns in a packed WIT `batch`. A list of numbers would cost more to receive than most plugins' work. */
export class Batch {
  /** @param {{ input: number, partition: number, baseOffset: bigint, spans: number[], arena: Uint8Array }} packed */
  constructor({ input, partition, baseOffset, spans: bounds, arena }) {
    /** @type {(at: number, itemBytes: number) => [ArrayBufferLike, number, number]} */
    const column = (at, itemBytes) => [arena.buffer, bounds[at], (bounds[at + 1] - bounds[at]) / itemBytes];
    this.input = input;
    this.partition = partition;
    this.baseOffset = Number(baseOffset);
    this.arena = arena;
    this.timestamps = new BigInt64Array(...column(0, 8));
    this.offsetDeltas = new Uint32Array(...column(1, 4));
    this.spans = new Int32Array(...column(2, 4));
    this.headerIndex = new Int32Array(...column(3, 4));
    this.headerSpans = new Int32Array(...column(4, 4));
    this.length = this.timestamps.length;
    /** @type {string[] | null} */
    this.texts = arena.length > DECODED_TOGETHER_BYTES_MAX ? NO_TEXTS : null;
  }

  /**
   * Decodes all values in one call to the host. A value that is null, is not UTF-8 or contains U+0000 stays empty.
   * @returns {string[]}
   */
  decodeValues() {
    const { byteOffset, byteLength } = this.spans;
    const joined = imported("conversions").valuesAsText(this.arena, byteOffset, byteOffset + byteLength);
    return (this.texts = joined.split("\0"));
  }

  /**
   * Does the same for the keys, whose spans come right before those of the values.
   * @returns {string[]}
   */
  decodeKeys() {
    if (this.texts === NO_TEXTS || this.length === 0) return NO_TEXTS;

    const start = this.spans.byteOffset - 2 * this.spans.BYTES_PER_ELEMENT;
    return imported("conversions").valuesAsText(this.arena, start, start + this.spans.byteLength).split("\0");
  }
}

/** One row of a batch. `rowsOf` creates rows and sets their fields, without this class's constructor. */
export class Row {
  /** @private @type {Batch} */
  batch = /** @type {never} */ (undefined);
  index = 0;

  get key() {
    return slice(this.batch.arena, this.batch.spans, 4 * this.index);
  }

  get value() {
    // The plugin may change these bytes, and `text` must then show the change.
    this.batch.texts = NO_TEXTS;
    return slice(this.batch.arena, this.batch.spans, 4 * this.index + 2);
  }

  /** The value as text. Throws if it is null or not UTF-8. */
  text() {
    const text = (this.batch.texts ?? this.batch.decodeValues())[this.index];
    if (text) return text;
    const value = slice(this.batch.arena, this.batch.spans, 4 * this.index + 2);
    if (value === null) throw new Error("the value is null");
    return toText(value);
  }

  /** The parsed value, in which an integer beyond 2^53 is a BigInt. Throws if it is null or not JSON. */
  json() {
    const text = this.text();
    const { arena, spans } = this.batch;
    const at = 4 * this.index + 2;

    try {
      return hasLongNumber(arena, spans[at], spans[at + 1]) ? parseJson(text) : JSON.parse(text);
    } catch (cause) {
      throw new Error(`the value is not JSON: ${/** @type {Error} */ (cause).message}`, { cause });
    }
  }

  /** Milliseconds since 1970. */
  get timestamp() {
    return Number(this.batch.timestamps[this.index]);
  }

  get offset() {
    return this.batch.baseOffset + this.batch.offsetDeltas[this.index];
  }

  get partition() {
    return this.batch.partition;
  }

  /** The index of the row's topic among the processor's inputs. */
  get input() {
    return this.batch.input;
  }

  /** Names and values, in order. */
  get headers() {
    const { arena, headerIndex, headerSpans } = this.batch;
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

/**
 * Returns a constructor for the rows of a batch. The rows inherit the field `batch`, because setting a field on each row costs the
 * interpreter about as much as a function call.
 * @param {Batch} batch
 * @returns {new (index: number) => Row}
 */
export function rowsOf(batch) {
  /** @type {any} */
  const BatchRow = /** @this {Row} @param {number} index */ function (index) {
    this.index = index;
  };
  BatchRow.prototype = Object.create(Row.prototype, { batch: { value: batch } });
  // QuickJS frees an object layout that no object uses. These keep the layouts of a row before and after it gets its index.
  BatchRow.layouts = [Object.create(BatchRow.prototype), new BatchRow(0)];
  return BatchRow;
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
export function slice(arena, spans, at) {
  const length = spans[at + 1];
  return length === NULL ? null : arena.subarray(spans[at], spans[at] + length);
}

// Reads and writes plain JSON in which large integers keep their digits.
//
// A reviver or a replacer makes the engine's functions several times slower, so only values that need one get one.

const { parse, stringify, rawJSON } = /** @type {any} */ (JSON);
const INTEGER_MAX = Number.MAX_SAFE_INTEGER;
/** 2^53 has as many. */
const LARGE_INTEGER_DIGITS = 16;
const IS_DIGIT_OR_POINT = Array.from({ length: 256 }, (_, byte) => /[\d.]/.test(String.fromCharCode(byte)));

/** @typedef {(holder: object, name: string, item: unknown, isTopLevel: boolean) => unknown} Restore Finds the exact form of an item. */

/**
 * Whether JSON has so many digits and points in a row that `JSON.parse` may lose some.
 *
 * Such a run cannot lie between two bytes that are 16 apart, so most are skipped. That is several times faster than a
 * regular expression or a look at the parsed value.
 * @type {(bytes: Uint8Array, start: number, length: number) => boolean}
 */
export function hasLongNumber(bytes, start, length) {
  const end = start + length;
  for (let at = start + LARGE_INTEGER_DIGITS - 1; at < end; at += LARGE_INTEGER_DIGITS) {
    const before = at - LARGE_INTEGER_DIGITS;
    while (IS_DIGIT_OR_POINT[bytes[at]]) {
      if (--at === before) return true;
    }
  }
  return false;
}

/**
 * An integer beyond 2^53 becomes a BigInt.
 * @param {string} text
 * @returns {unknown}
 */
export function parseJson(text) {
  const value = parse(text);
  return hasLargeNumber(typeof value === "object" ? value : [value]) ? parse(text, exactInteger) : value;
}

/**
 * Writes a BigInt as its digits, a Set or a typed array as an array, and a Map as an object.
 * @param {unknown} value
 * @param {Restore} [restore]
 * @returns {string}
 */
export function toJson(value, restore) {
  try {
    // A Set and a Map give the first of these texts, and a typed array the second.
    const text = stringify(value);
    if (!restore && !text.includes("{}") && !text.includes('{"0":')) return text;
  } catch {
    // The second attempt throws again, unless the cause was a BigInt.
  }

  /** @type {(this: object, name: string, item: unknown) => unknown} */
  function replacer(name, item) {
    return restore?.(this, name, item, this === value) ?? plain(item);
  }

  const text = stringify(value, replacer);
  if (text === undefined) throw new TypeError(`expected a JSON value, got ${typeof value}`);
  return text;
}

/**
 * Replaces `JSON.stringify`, so that it can write whatever `row.json()` returns. It differs only where the original
 * throws. A lasting `BigInt.prototype.toJSON` would hide each BigInt from a replacer that has its own way to write it.
 * @type {(value: unknown, replacer?: any, space?: string | number) => string}
 */
export function stringifyWithBigInt(value, replacer, space) {
  if (typeof replacer === "function") return stringify(value, followedByDigits(replacer), space);

  try {
    return stringify(value, replacer, space);
  } catch (error) {
    if (!(error instanceof TypeError) || "toJSON" in BigInt.prototype) throw error;
  }

  try {
    Object.assign(BigInt.prototype, { toJSON: digitsOfThis });
    return stringify(value, replacer, space);
  } finally {
    Reflect.deleteProperty(BigInt.prototype, "toJSON");
  }
}

/** @type {(replacer: Function) => (this: unknown, name: string, item: unknown) => unknown} */
function followedByDigits(replacer) {
  return function (name, item) {
    const replaced = replacer.call(this, name, item);
    return typeof replaced === "bigint" ? rawJSON(String(replaced)) : replaced;
  };
}

/** @this {bigint} */
function digitsOfThis() {
  return rawJSON(String(this));
}

/**
 * @param {any} parent
 * @returns {boolean}
 */
function hasLargeNumber(parent) {
  for (const name in parent) {
    const value = parent[name];
    if (typeof value === "number") {
      if (value > INTEGER_MAX || value < -INTEGER_MAX) return true;
    } else if (typeof value === "object" && hasLargeNumber(value)) {
      return true;
    }
  }
  return false;
}

/** @type {(name: string, value: unknown, context: { source: string }) => unknown} */
function exactInteger(_name, value, { source }) {
  return typeof value === "number" && Math.abs(value) > INTEGER_MAX && /^-?\d+$/.test(source) ? BigInt(source) : value;
}

/** @type {(value: any) => unknown} */
function plain(value) {
  if (typeof value === "bigint") return rawJSON(String(value));
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  if (value instanceof Promise) throw new TypeError("expected a JSON value, got a Promise; a plugin cannot wait");

  if (value instanceof Map) {
    // Keys that have no text of their own, such as objects, or 1 beside "1", leave the Map a list of pairs.
    const names = [...value.keys()].filter((key) => Object(key) !== key).map(String);
    return new Set(names).size === value.size ? Object.fromEntries(value) : [...value];
  }
  return value instanceof Set || ArrayBuffer.isView(value) ? Array.from(/** @type {any} */ (value)) : value;
}

// Gives the decimals that a double cannot hold their digits back, where a script has left them unchanged.
//
// A number is recognised by its field's name and its rounded value. If two numbers share both, the object or array around each
// decides. What is still ambiguous stays rounded, so no number gets the digits of another.

import { parseJson, toJson } from "../json.js";

const { parse, stringify, rawJSON, isRawJSON } = /** @type {any} */ (JSON);
/** A double holds any number of up to 15 digits. */
const LONG_NUMBER = /\d[\d.]{16}/;

/** @typedef {import("../json.js").Restore} Restore */

/**
 * @param {string | Uint8Array} json
 * @returns {Restore | undefined} Nothing if no number is rounded.
 */
export function digitsOf(json) {
  if (typeof json !== "string" || !json.includes(".") || !LONG_NUMBER.test(json)) return undefined;

  const fields = new Originals();
  /** @type {object[]} */
  const containers = [];
  let hasRounded = false;

  /** @type {(this: object, name: string, value: unknown, context: { source: string }) => unknown} */
  function keepDigits(name, value, { source }) {
    if (typeof value === "object" && value !== null) containers.push(value);
    if (typeof value !== "number") return value;

    const text = LONG_NUMBER.test(source) ? source : String(value);
    if (Number.isFinite(value)) {
      fields.add(fieldOf(this, name, value), rawJSON(text));
      hasRounded ||= text !== String(value);
    }
    return rawJSON(source);
  }

  const root = parse(json, keepDigits);
  if (!hasRounded) return undefined;

  const byField = (/** @type {object} */ holder, /** @type {string} */ name, /** @type {unknown} */ item) =>
    typeof item === "number" ? fields.get(fieldOf(holder, name, item)) : undefined;
  if (!fields.isAmbiguous) return byField;

  const subtrees = new Originals();
  for (const container of containers) subtrees.add(toJson(parseJson(stringify(container))), container);

  return (holder, name, item, isTopLevel) => {
    if (typeof item === "object" && item !== null && !isRawJSON(item)) return subtrees.get(toJson(item));

    // Most scripts copy the top level to add a field.
    const original = isTopLevel && !Array.isArray(holder) ? root[name] : undefined;
    return isRawJSON(original) && Number(original.rawJSON) === item ? original : byField(holder, name, item);
  };
}

/**
 * The elements of an array can move, so their indexes do not count.
 * @type {(holder: object, name: string, value: number) => string}
 */
function fieldOf(holder, name, value) {
  return Array.isArray(holder) ? String(value) : `${name} ${value}`;
}

/** Exact values, by what a script sees of them. */
class Originals {
  isAmbiguous = false;
  /** @type {Map<string, object | undefined>} */
  #exact = new Map();

  /** @type {(seen: string, exact: object) => void} */
  add(seen, exact) {
    const differs = this.#exact.has(seen) && stringify(this.#exact.get(seen)) !== stringify(exact);
    this.isAmbiguous ||= differs;
    this.#exact.set(seen, differs ? undefined : exact);
  }

  /** @param {string} seen */
  get(seen) {
    return this.#exact.get(seen);
  }
}

// The tables of runtime/intl/data.json.

import { FIRST_CODE } from "../runtime/intl/layouts.js";

/** Stores each distinct item once. One character refers to it. */
export class Table {
  /** @type {Map<string, number>} */
  #indexes = new Map();

  /** @param {string} item */
  code(item) {
    if (!this.#indexes.has(item)) this.#indexes.set(item, this.#indexes.size);
    return String.fromCharCode(FIRST_CODE + Number(this.#indexes.get(item)));
  }

  toJSON() {
    return [...this.#indexes.keys()];
  }
}

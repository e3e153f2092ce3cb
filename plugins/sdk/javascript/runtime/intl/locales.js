// Finds a locale's data, and refuses what the data does not cover.

import generated from "./data.json" with { type: "json" };

/** @typedef {string | string[] | undefined} Locales */
/** @typedef {Record<string, any>} Options */

/** @type {any} */
export const data = generated;
const LOCALES = Object.keys(data.locales);

/**
 * The default is en-US. A language alone means its first locale.
 * @type {(call: string, locales: Locales) => string}
 */
export function localeOf(call, locales) {
  const [wanted = "default"] = [locales].flat();
  if (wanted === "default") return LOCALES[0];

  const found = LOCALES.find((locale) => `${locale.toLowerCase()}-`.startsWith(`${wanted.toLowerCase()}-`));
  if (!found) throw unsupported(call, `the locale ${wanted}`);
  return found;
}

/** @type {(call: string, options: Options, known: string[]) => void} */
export function checkOptions(call, options, known) {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.includes(name)) throw unsupported(call, `the option ${name}`);
  }
}

/** @type {(call: string, what: string) => RangeError} */
export function unsupported(call, what) {
  return new RangeError(`${call} does not support ${what} in a plugin`);
}

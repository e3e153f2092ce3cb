// Finds a locale's data, and refuses what the data does not cover.

import generated from "./data.json" with { type: "json" };

/** @typedef {string | string[] | undefined} Locales */
/** @typedef {Record<string, any>} Options */

/** @type {any} */
export const data = generated;
const LOCALES = Object.keys(data.locales);

// A table is one text until its first use, because thousands of small strings would enlarge the snapshot.
for (const [name, text] of Object.entries(data.tables)) {
  /** @type {string[] | undefined} */
  let items;
  Object.defineProperty(data, name, { get: () => (items ??= text.split("\n")) });
}

/**
 * The default is en-US. A language alone means its first locale.
 * @type {(call: string, locales: Locales) => string}
 */
export function localeOf(call, locales) {
  const [wanted = "default"] = [locales].flat();
  if (wanted === "default") return LOCALES[0];

  const found = LOCALES.find((locale) => `${locale.toLowerCase()}-`.startsWith(`${wanted.toLowerCase()}-`));
  if (!found) throw unsupported(call, `the locale ${wanted}`, LOCALES);
  return found;
}

/** @type {(call: string, options: Options, known: string[]) => void} */
export function checkOptions(call, options, known) {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.includes(name)) throw unsupported(call, `the option ${name}`, known);
  }
}

/**
 * The value of an option. The first choice is the default.
 * @type {(call: string, options: Options, name: string, choices: any[]) => any}
 */
export function choice(call, options, name, choices) {
  const value = options[name] === undefined ? choices[0] : options[name];
  if (!choices.includes(value)) throw unsupported(call, `the ${name} ${value}`, choices);
  return value;
}

/** @type {(call: string, what: string, supported?: unknown[]) => RangeError} */
export function unsupported(call, what, supported = []) {
  const advice = supported.length > 0 ? `; it supports ${supported.join(", ")}` : "";
  return new RangeError(`${call} does not support ${what} in a plugin${advice}`);
}

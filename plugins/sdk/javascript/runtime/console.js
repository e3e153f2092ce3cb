// The console, which writes to the plugin's log.

import { imports, log, missed } from "../host.js";
import { inspect } from "./inspect.js";

/** @typedef {Parameters<typeof log>[0]} Level */

/** @type {Record<string, (value: any) => string>} */
const PLACEHOLDERS = {
  "%s": shown,
  "%d": (value) => inspect(typeof value === "bigint" ? value : Number(value)),
  "%i": (value) => inspect(typeof value === "bigint" ? value : parseInt(value)),
  "%f": (value) => inspect(parseFloat(value)),
  "%j": (value) => JSON.stringify(value),
  "%o": inspect,
  "%O": inspect,
  "%c": () => "",
};

const info = printer("info");
const warn = printer("warn");
/** @type {Map<string, number>} */
const counts = new Map();
/** @type {Map<string, number>} */
const starts = new Map();
const { performance } = /** @type {any} */ (globalThis);

export const console = {
  debug: printer("debug"),
  log: info,
  info,
  table: info,
  group: info,
  groupCollapsed: info,
  groupEnd() {},
  warn,
  error: printer("error"),
  /** @param {unknown} value */
  dir: (value) => info(inspect(value)),
  /** @param {unknown[]} values */
  trace: (...values) => warn(Object.assign(new Error(format(...values)), { name: "Trace" })),
  /** @type {(holds: unknown, ...values: unknown[]) => void} */
  assert(holds, ...values) {
    if (!holds) warn("Assertion failed:", format(...values));
  },
  count(label = "default") {
    counts.set(label, (counts.get(label) ?? 0) + 1);
    info(`${label}: ${counts.get(label)}`);
  },
  countReset: (label = "default") => void counts.delete(label),
  time: (label = "default") => void starts.set(label, performance.now()),
  timeLog: (label = "default") => info(`${label}: ${(performance.now() - Number(starts.get(label))).toFixed(1)}ms`),
  timeEnd(label = "default") {
    console.timeLog(label);
    starts.delete(label);
  },
};

/** @param {Level} level */
export function streamTo(level) {
  const print = printer(level);
  return {
    /** @param {unknown} text */
    write(text) {
      print(String(text).replace(/\n$/, ""));
      return true;
    },
  };
}

/** @param {unknown[]} values */
export function format(...values) {
  if (typeof values[0] !== "string" || values.length === 1) return values.map(shown).join(" ");

  const start = String(values.shift()).replace(/%[sdifjoOc%]/g, (placeholder) => {
    if (placeholder === "%%") return "%";
    return values.length > 0 ? PLACEHOLDERS[placeholder](values.shift()) : placeholder;
  });
  return [start, ...values.map(shown)].join(" ");
}

/** @param {unknown} value */
function shown(value) {
  return typeof value === "string" ? value : inspect(value);
}

/** @type {(level: Level) => (...values: unknown[]) => void} */
function printer(level) {
  return (...values) => {
    if (imports.log) log(level, format(...values));
    else missed.add("log");
  };
}

// Shows a value as Node's `util.inspect` does, but on one line, which suits a log.

import { report } from "../errors.js";
import { Row } from "../rows.js";
import { textOrBytes } from "../text.js";
import { URL, URLSearchParams } from "./url.js";

/** @typedef {(item: unknown) => string} Show */

const DEPTH_MAX = 5;
const ITEMS_MAX = 100;
const TEXT_LENGTH_MAX = 200;

/** @param {unknown} value */
export function inspect(value) {
  return showValue(value, []);
}

/** @type {(value: any, parents: object[]) => string} */
function showValue(value, parents) {
  if (typeof value === "string") return quoted(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return value.name ? `[Function: ${value.name}]` : "[Function (anonymous)]";
  if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);

  if (value instanceof Date) return value.toJSON() ?? String(value);
  if (value instanceof RegExp || value instanceof URL || value instanceof URLSearchParams) return String(value);
  if (value instanceof Buffer) return value.inspect();

  if (parents.includes(value)) return "[Circular]";
  if (parents.length === DEPTH_MAX) return `[${classOf(value)}]`;
  return showObject(value, (item) => showValue(item, [...parents, value]));
}

/** @type {(value: any, show: Show) => string} */
function showObject(value, show) {
  if (value instanceof Row) return `Row ${show(contentsOf(value))}`;
  if (Array.isArray(value)) return list("[]", value, value.length, show);

  if (value instanceof Error) {
    const names = new Set([...Object.keys(value), ...("cause" in value ? ["cause"] : [])]);
    const details = [...names].filter((name) => name !== "name" && name !== "message");
    return details.length > 0 ? `${report(value)} ${fields(value, details, show)}` : report(value);
  }

  const name = classOf(value);
  if (value instanceof Set) return `${name}(${value.size}) ${list("{}", value, value.size, show)}`;
  if (value instanceof Map) {
    return `${name}(${value.size}) ${list("{}", value, value.size, (entry) => entry.map(show).join(" => "))}`;
  }
  if (value instanceof Object.getPrototypeOf(Uint8Array)) {
    return `${name}(${value.length}) ${list("[]", value, value.length, show)}${readableText(value)}`;
  }

  const text = fields(value, Object.keys(value), show);
  return name === "Object" ? text : `${name} ${text}`;
}

/**
 * Node does not show this. Here, most bytes are keys and values.
 * @param {unknown} array
 */
function readableText(array) {
  const text = array instanceof Uint8Array && textOrBytes(array);
  if (typeof text !== "string" || text.trim() === "" || /[^\t\n\r -~\xa0-\uffff]/.test(text)) return "";

  return ` (text ${quoted(text.slice(0, TEXT_LENGTH_MAX))}${text.length > TEXT_LENGTH_MAX ? "..." : ""})`;
}

/** @param {Row} row */
function contentsOf({ key, value, headers, timestamp, partition, offset }) {
  return {
    key: key && textOrBytes(key),
    value: value && textOrBytes(value),
    headers: headers.map(([name, bytes]) => [name, bytes && textOrBytes(bytes)]),
    timestamp,
    partition,
    offset,
  };
}

/** @type {(value: object, names: string[], show: Show) => string} */
function fields(value, names, show) {
  return list("{}", names, names.length, (name) => {
    const field = Object.getOwnPropertyDescriptor(value, name);
    return `${/^[A-Za-z_]\w*$/.test(name) ? name : quoted(name)}: ${field?.get ? "[Getter]" : show(field?.value)}`;
  });
}

/** @type {(brackets: string, items: Iterable<any>, count: number, show: (item: any) => string) => string} */
function list(brackets, items, count, show) {
  if (count === 0) return brackets;

  const texts = [];
  for (const item of items) {
    if (texts.length === ITEMS_MAX) break;
    texts.push(show(item));
  }

  if (count > ITEMS_MAX) texts.push(`... ${count - ITEMS_MAX} more`);
  return `${brackets[0]} ${texts.join(", ")} ${brackets[1]}`;
}

/** @type {(value: object) => string} */
function classOf(value) {
  return Object.getPrototypeOf(value)?.constructor?.name || "Object";
}

/** @param {string} text */
function quoted(text) {
  const json = JSON.stringify(text);
  return text.includes("'") ? json : `'${json.slice(1, -1).replaceAll('\\"', '"')}'`;
}

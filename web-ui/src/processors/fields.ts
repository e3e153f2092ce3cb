// The JSON fields of a processor's input and results.
import type { Schemas } from "../api/client";
import { jsonError, members } from "../json/text";

export type Parameter = Schemas["ModuleParameter"];

const FIELDS_MAX = 50;
const EXAMPLE_LENGTH_MAX = 40;

/** Modules do not declare types. By convention, a parameter such as `value_field` names a field of the input. */
export function namesField({ name, secret }: Parameter): boolean {
  return !secret && /(^|[_.-])field$/i.test(name);
}

/** The top-level members as JSON text. Empty if the text is not a JSON object. */
function membersOf(text: string): Map<string, string> {
  return text.trimStart().startsWith("{") && jsonError(text) === null ? members(text) : new Map();
}

/** The top-level fields of the values, each with its first value as an example. */
export function sampleFields(values: string[]): Map<string, string> {
  const fields = new Map<string, string>();
  for (const [name, value] of values.flatMap((text) => Array.from(membersOf(text)))) {
    if (fields.size < FIELDS_MAX && !fields.has(name)) fields.set(name, value.slice(0, EXAMPLE_LENGTH_MAX));
  }
  return fields;
}

/** An input value with the `others` and a number in each field that the parameters name. Without fields, just a number. */
export function exampleValue(
  parameters: Parameter[],
  config: Record<string, string>,
  others: Record<string, number> = {},
): Record<string, number> | number {
  const names = parameters.filter(namesField).flatMap((parameter) => config[parameter.name] ?? parameter.default ?? []);
  const value = { ...Object.fromEntries(names.map((name) => [name, 1])), ...others };
  return Object.keys(value).length === 0 ? 1 : value;
}

const NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;
/** Charts are drawn several times a second, mostly from the same results. */
const parsed = new WeakMap<object, Map<string, string>>();

/** The numeric top-level fields of a result, as written. A result that is just a number has the field `value`. */
export function numericFields(result: { value: string | null }): Map<string, string> {
  let fields = parsed.get(result);
  if (fields === undefined) {
    const text = result.value ?? "";
    fields = new Map(NUMBER.test(text) ? [["value", text]] : [...membersOf(text)].filter(([, value]) => NUMBER.test(value)));
    parsed.set(result, fields);
  }
  return fields;
}

const ID_OR_TIME_NAME = /(^|_)(id|ts|at|date|timestamp)$|[a-z](Id|At)$|^time$/;
/** A time between 2001 and 2033, in milliseconds, microseconds or nanoseconds. One in seconds could as well be a total. */
const UNIX_TIME = /^1(\d{12}|\d{15}|\d{18})$/;

/** The numeric fields of the results. A chart starts with the first, so ids and times come last. */
export function plottableFields(results: { value: string | null }[]): string[] {
  const measures = new Set<string>();
  const others = new Set<string>();

  for (const [name, text] of results.flatMap((result) => Array.from(numericFields(result)))) {
    if (ID_OR_TIME_NAME.test(name) || UNIX_TIME.test(text)) others.add(name);
    else measures.add(name);
  }
  return [...new Set([...measures, ...others])];
}

/** The value to draw, or null if there is none. It may be rounded. */
export function plottedValue(result: { value: string | null }, field: string | undefined): number | null {
  const number = field === undefined ? Number.NaN : Number(numericFields(result).get(field));
  return Number.isFinite(number) ? number : null;
}

// Writes the pipeline that sums up an imported file by day. Column names come from the file, so they are quoted where needed.
import type { Found, Options } from "./requests";

/** The text travels in the editor's URL. */
const SUMS_MAX = 20;
/** Leaves room for the ending within the 96 characters of a pipeline's name. */
const STEM_CHARS_MAX = 90;
/** Words that YAML or an expression does not read as a name. */
const RESERVED = /^(true|false|null|yes|no|on|off|y|n|in|as|break|const|continue|else|for|function|if|import|let|loop|package|namespace|return|var|void|while)$/i;

export function dailyTotals(topic: string, found: Pick<Found, "format" | "columns">, options: Options): { name: string; text: string } {
  const { key, time, time_zone: zone = "UTC" } = options;
  const name = `${topic.replaceAll(".", "-").slice(0, STEM_CHARS_MAX)}-daily`;
  const numbers = found.columns.filter((column) => column.type === "number" && column.name !== key && column.name !== time);
  const summed = numbers.slice(0, SUMS_MAX).map((column) => column.name);
  const unused = (field: string): string => (summed.includes(field) ? unused(`${field}_`) : field);

  const lines = [
    `from: ${scalar(topic)}`,
    "steps:",
    // An aggregate drops records without a key.
    key === undefined ? `  - key: '"all"'` : `  - key: 'key == null ? "(none)" : key'`,
    "  - aggregate:",
    `      window: { type: calendar, unit: day, time_zone: ${scalar(zone)} }`,
    "      emit: final",
    "      fields:",
    // In the reader's own time zone, the window can start on the day before.
    `        ${unused("day")}: formatTime(window.start, "%Y-%m-%d", ${JSON.stringify(zone)})`,
    ...summed.map((column) => `        ${scalar(column)}: ${sumOf(column, found.format !== "csv")}`),
    `        ${unused("rows")}: count()`,
    `to: ${scalar(name)}`,
  ];
  return { name, text: `${lines.join("\n")}\n` };
}

/** A missing field would make a dead letter of its record, while a sum leaves null out. */
function sumOf(column: string, canBeMissing: boolean): string {
  if (/^[a-z]\w*$/i.test(column) && !RESERVED.test(column)) {
    return canBeMissing ? `sum(value.?${column}.orValue(null))` : `sum(value.${column})`;
  }

  const name = JSON.stringify(column).replaceAll("'", "''");
  return canBeMissing ? `'sum(${name} in value ? value[${name}] : null)'` : `'sum(value[${name}])'`;
}

function scalar(text: string): string {
  return /^[a-z][\w./-]*$/i.test(text) && !RESERVED.test(text) ? text : JSON.stringify(text);
}

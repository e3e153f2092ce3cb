// Chooses the JSON fields that become columns of the message table. Widths are in characters.
import type { RecordRow } from "../api/records";
import { fieldsOf } from "../json/fields";
import { stringOf } from "../json/text";

/** The value of the `columns` parameter that shows each value whole. */
export const WHOLE_VALUE = "-";
export const GAP_CHARS = 3;
/** Longer cells are cut off. */
export const CELL_CHARS_MAX = 36;
/** Objects that are keyed by ids have any number of fields. */
const FIELDS_MAX = 200;

export interface Column {
  path: string;
  chars: number;
  isNumeric: boolean;
  hasArrays: boolean;
  hasHit: boolean;
  /** The number of rows that have the field. */
  count: number;
}

type Valued = Pick<RecordRow, "value">;

const parsed = new WeakMap<Valued, Map<string, string>>();

export function rowFields(row: Valued): Map<string, string> {
  const fields = parsed.get(row) ?? (row.value.kind === "json" ? fieldsOf(row.value.text) : new Map<string, string>());
  parsed.set(row, fields);
  return fields;
}

/** A string without its quotes, or any other JSON value as stored. */
export function cellText(json: string): string {
  return stringOf(json) || json;
}

function emptyColumn(path: string): Column {
  return { path, chars: path.length, isNumeric: true, hasArrays: false, hasHit: false, count: 0 };
}

/** The fields of the rows, in the order in which they first appear. */
export function allColumns(rows: Valued[], hit: RegExp | null): Column[] {
  const columns = new Map<string, Column>();
  for (const [path, json] of rows.flatMap((row) => Array.from(rowFields(row)))) {
    if (columns.size === FIELDS_MAX && !columns.has(path)) continue;
    const column = columns.get(path) ?? emptyColumn(path);
    const text = cellText(json);
    column.chars = Math.max(column.chars, Math.min(text.length, CELL_CHARS_MAX));
    column.isNumeric &&= /^(-?\d|null)/.test(json);
    column.hasArrays ||= json.startsWith("[");
    column.hasHit ||= hit?.test(text) === true;
    column.count += 1;
    columns.set(path, column);
  }
  return [...columns.values()];
}

/** The fields that the `columns` parameter can name. */
export function availableColumns(rows: Valued[], hit: RegExp | null): Column[] {
  return allColumns(rows, hit).filter(({ path }) => path !== "" && path !== WHOLE_VALUE && !path.includes(","));
}

export function namedColumns(available: Column[], parameter: string): Column[] {
  const paths = parameter === WHOLE_VALUE ? [] : [...new Set(parameter.split(","))].slice(0, FIELDS_MAX);
  return paths.map((path) => available.find((column) => column.path === path) ?? emptyColumn(path));
}

/** As many of the common fields as fit. Fields that the search is about get their space first, and arrays last. */
export function automaticColumns(available: Column[], rowCount: number, spaceChars: number, filter = ""): Column[] {
  const named = new Set(filter.match(/(?<=\bvalue\.)[\w.]+(?![\w(])/g)?.map((path) => path.replace(/\.$/, "")));
  const rank = ({ path, hasHit, hasArrays }: Column) => (hasHit || named.has(path) ? 0 : hasArrays ? 2 : 1);
  const common = available.filter(({ count }) => count * 2 >= rowCount);
  const candidates = common.length === 0 ? [] : available.filter((column) => rank(column) === 0 || common.includes(column));
  const chosen = new Set<Column>();
  let left = spaceChars;
  for (const column of candidates.toSorted((a, b) => rank(a) - rank(b))) {
    if (column.chars + GAP_CHARS > left) continue;
    chosen.add(column);
    left -= column.chars + GAP_CHARS;
  }
  return candidates.filter((column) => chosen.has(column));
}

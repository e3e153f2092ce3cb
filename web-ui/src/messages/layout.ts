// Divides the available width between the table's columns and the open message. Lengths are in rem.
import type { RecordRow } from "../api/records";
import { formatCount } from "../format";
import { fieldOfTime, isDate, type Millis, type Zone } from "../time";
import { automaticColumns, CELL_CHARS_MAX, type Column, GAP_CHARS, namedColumns } from "./columns";
import { splitAtInvisible } from "./invisible";
import type { MessagesSearch } from "./search";

/** The average width of a character. The gap leaves room for wider fonts. */
const MONO_CHAR = 0.46;
const SANS_CHAR = 0.5;
const GAP = GAP_CHARS * MONO_CHAR;
const PARTITION_WIDTH = 4.5;
const KEY_CHARS_MIN = 6;
const KEY_SHARE_MAX = 0.2;
/** As in messages.css, including the gap. */
const DETAIL_WIDTH = 29.5;
const BESIDE_WIDTH_MIN = 68;
/** Below this, the key and the fields have a line of their own. */
const ONE_LINE_WIDTH_MIN = 44;

export interface Layout {
  /** Whether an open message stands beside the table. Otherwise it is below its row. */
  isBeside: boolean;
  showsDates: boolean;
  widths: { time: number; partition: number; offset: number; key: number };
  keyChars: number;
  valueChars: number;
  columns: Column[];
}

interface LayoutInput {
  width: number;
  rows: RecordRow[];
  sample: RecordRow[];
  available: Column[];
  search: MessagesSearch;
  zone: Zone;
}

export function layoutOf({ width, rows, sample, available, search, zone }: LayoutInput): Layout {
  const isBeside = width >= BESIDE_WIDTH_MIN;
  const tableWidth = isBeside && search.open !== undefined ? width - DETAIL_WIDTH : width;
  const [today = ""] = fieldOfTime(Date.now(), zone).split("T");
  const showsDates = rows.some(({ timestamp }) => !fieldOfTime(timestamp, zone).startsWith(today));
  const longestKey = Math.max(KEY_CHARS_MIN, ...sample.map(({ key }) => splitAtInvisible(key.text.slice(0, CELL_CHARS_MAX), false).join("").length));
  const keyChars = Math.min(longestKey, CELL_CHARS_MAX, Math.floor((tableWidth * KEY_SHARE_MAX) / MONO_CHAR));
  const widths = {
    time: timeText(0, zone, showsDates).length * SANS_CHAR + GAP,
    partition: PARTITION_WIDTH,
    offset: formatCount(Math.max(1000, ...rows.map(({ offset }) => offset))).length * SANS_CHAR + GAP,
    key: monoWidth(keyChars),
  };
  const taken = width < ONE_LINE_WIDTH_MIN ? keyChars * MONO_CHAR : widths.time + widths.partition + widths.offset + widths.key;
  const valueChars = Math.floor((tableWidth - taken) / MONO_CHAR);
  const valueCount = sample.filter(({ value }) => value.kind !== "null").length;
  const columns =
    search.columns === undefined
      ? automaticColumns(available, valueCount, valueChars, search.filter)
      : namedColumns(available, search.columns);
  return { isBeside, showsDates, widths, keyChars, valueChars, columns };
}

export function monoWidth(chars: number): number {
  return chars * MONO_CHAR + GAP;
}

/** The column's header names the zone. */
export function timeText(timestamp: Millis, zone: Zone, showsDate: boolean): string {
  if (!isDate(timestamp)) return `${timestamp} ms`;
  return fieldOfTime(timestamp, zone)
    .split("T")
    .slice(showsDate ? 0 : 1)
    .join(" ");
}

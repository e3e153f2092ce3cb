// The query parameters of the Messages tab.
import type { Isolation, PayloadFormat } from "../api/records";
import { countOf, oneOf, textOf, type ZoneSearch, zoneOf } from "../search";

export const PAGE_SIZES = [20, 50, 100, 500];
export const PAGE_SIZE_DEFAULT = 50;

const HOUR_MS = 3_600_000;
export const PERIODS = {
  "15m": { label: "last 15 minutes", millis: HOUR_MS / 4 },
  "1h": { label: "last hour", millis: HOUR_MS },
  "6h": { label: "last 6 hours", millis: 6 * HOUR_MS },
  "24h": { label: "last 24 hours", millis: 24 * HOUR_MS },
  "7d": { label: "last 7 days", millis: 7 * 24 * HOUR_MS },
};
export type Period = keyof typeof PERIODS;

export interface MessagesSearch extends ZoneSearch {
  /** Text to find in keys, values and headers. */
  text?: string;
  /** A CEL condition. */
  filter?: string;
  /** All partitions if absent. */
  partition?: number;
  within?: Period;
  /** `last` (if absent), `earliest`, `offset:N`, `time:MS` or `live`. `last` and `live` list the newest first. */
  from?: string;
  /** The position at which the page starts, in place of `from`. */
  cursor?: string;
  /** The page ends at the position. */
  back?: true;
  limit?: number;
  /** If absent, `schema`, or `auto` on a worker without a registry. */
  format?: PayloadFormat;
  /** Includes the messages of open and aborted transactions. */
  isolation_level?: Isolation;
  /** Paths of JSON fields with commas between them, or `-` for the whole value. Automatic if absent. */
  columns?: string;
  /** `partition:offset` of the message that is open. */
  open?: string;
  /** Opens the first message of the page, for a link that does not know its offset. */
  show?: "first";
  dialog?: (typeof DIALOGS)[number];
}

/** Goes with every change that selects other messages. */
export const FIRST_PAGE = { cursor: undefined, back: undefined, open: undefined };

export const FORMATS = ["auto", "text", "base64"] as const;
const DIALOGS = ["produce", "produce-again", "import", "download", "columns"] as const;
const FROM = /^(earliest|live|offset:\d{1,16}|time:\d{1,19})$/;

export function messagesSearch(raw: Record<string, unknown>): MessagesSearch {
  const from = textOf(raw, "from");
  const open = textOf(raw, "open");
  return {
    ...zoneOf(raw),
    text: textOf(raw, "text"),
    filter: textOf(raw, "filter"),
    partition: countOf(raw, "partition", 2_147_483_647),
    within: oneOf(raw, "within", Object.keys(PERIODS) as Period[]),
    from: from !== undefined && FROM.test(from) ? from : undefined,
    cursor: textOf(raw, "cursor"),
    back: String(raw.back) === "true" || undefined,
    limit: countOf(raw, "limit", 1000) || undefined,
    format: oneOf(raw, "format", FORMATS),
    isolation_level: oneOf(raw, "isolation_level", ["read_uncommitted"] as const),
    columns: textOf(raw, "columns"),
    open: open !== undefined && /^\d+:\d+$/.test(open) ? open : undefined,
    show: oneOf(raw, "show", ["first"] as const),
    dialog: oneOf(raw, "dialog", DIALOGS),
  };
}

export type Start = "last" | "earliest" | "offset" | "time" | "live";

/** Splits `from` into its kind and its offset or time. */
export function startOf(from = "last"): [start: Start, argument?: string] {
  return from.split(":") as [Start, string?];
}

export function isFiltered({ text, filter }: MessagesSearch): boolean {
  return text !== undefined || filter !== undefined;
}

export function periodStart(within: Period | undefined): number | undefined {
  return within === undefined ? undefined : Date.now() - PERIODS[within].millis;
}

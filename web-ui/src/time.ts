// Formats and parses times. They always have milliseconds, a 24-hour clock and a zone.

export type Zone = "utc" | "local";

export const ZONE_NAMES: Record<Zone, string> = { utc: "UTC", local: "local" };

/** Milliseconds since 1970. Producers can set any 64-bit value; one that a number would round is a bigint. */
export type Millis = number | bigint;

/** Returns null if the text is not an integer of at most 19 digits. */
export function parseMillis(text: string | null | undefined): Millis | null {
  if (typeof text !== "string" || !/^-?\d{1,19}$/.test(text)) return null;
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

/** A time for a request. The server reads ten digits as seconds, so those milliseconds are sent as a date. */
export function requestTime(millis: Millis | string): string {
  return String(millis).replace(/\b\d{10}$/, (digits) => new Date(Number(digits)).toISOString());
}

export function compareMillis(a: Millis, b: Millis): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

const two = (number: number) => String(number).padStart(2, "0");
const three = (number: number) => String(number).padStart(3, "0");

const DATE_MS_MIN = Date.UTC(1900, 0, 1);
const DATE_MS_MAX = Date.UTC(10_000, 0, 1) - 1;
/** Kafka's value for a record without a timestamp. */
export const NO_TIMESTAMP = -1;

/** False for values such as microsecond and nanosecond timestamps, which are shown as numbers. */
export function isDate(millis: Millis): boolean {
  return millis >= DATE_MS_MIN && millis <= DATE_MS_MAX && millis !== NO_TIMESTAMP;
}

function parts(millis: number, zone: Zone): [date: string, time: string, offset: string] {
  // Shift by the zone's offset, then read the UTC fields.
  const offsetMinutes = zone === "utc" ? 0 : -new Date(millis).getTimezoneOffset();
  const date = new Date(millis + offsetMinutes * 60_000);
  const minutes = Math.abs(offsetMinutes);
  return [
    `${date.getUTCFullYear()}-${two(date.getUTCMonth() + 1)}-${two(date.getUTCDate())}`,
    `${two(date.getUTCHours())}:${two(date.getUTCMinutes())}:${two(date.getUTCSeconds())}.${three(date.getUTCMilliseconds())}`,
    zone === "utc" ? "Z" : `${offsetMinutes < 0 ? "-" : "+"}${two(Math.trunc(minutes / 60))}:${two(minutes % 60)}`,
  ];
}

/** For example `2001-01-14 21:55:00.250Z` or `2001-01-14 22:55:00.250+01:00`. */
export function formatTime(millis: Millis, zone: Zone): string {
  if (!isDate(millis)) return `${millis} ms`;
  const [date, time, offset] = parts(Number(millis), zone);
  return `${date} ${time}${offset}`;
}

/** The value for a time input: `2001-01-14T21:55:00.250`, or the number if it is not a date. */
export function fieldOfTime(millis: Millis, zone: Zone): string {
  if (!isDate(millis)) return String(millis);
  const [date, time] = parts(Number(millis), zone);
  return `${date}T${time}`;
}

const TYPED_TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/;

/** Parses a date with an optional time and zone, or milliseconds. Returns null if the text is invalid. */
export function timeOfField(text: string, zone: Zone): Millis | null {
  const [, date, clock = "00:00", offset = zone === "utc" ? "Z" : ""] = TYPED_TIME.exec(text.trim()) ?? [];
  if (date === undefined) return parseMillis(text.trim());
  const millis = Date.parse(`${date}T${clock}${offset}`);
  // Date.parse takes February 30 for a day in March.
  return Number.isFinite(millis) && new Date(date).toISOString().startsWith(date) ? millis : null;
}

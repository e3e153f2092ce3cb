// Intl.DateTimeFormat, from the patterns in data.json.

import { LAYOUTS, itemOf } from "./layouts.js";
import { checkOptions, data, localeOf, unsupported } from "./locales.js";
import { nameOf, periodAt, zoneNamed } from "./zones.js";

/** @import { Locales, Options } from "./locales.js" */
/** @import { Period } from "./zones.js" */
/** @typedef {{ type: string, text: (local: Date, period: Period) => string }} Part */

const DATE = { year: "numeric", month: "numeric", day: "numeric" };
const TIME = { hour: "numeric", minute: "numeric", second: "numeric" };
const SUPPORTED = "numeric and 2-digit fields, short and long names, any dateStyle, a short or medium timeStyle, h12 and h23";

/** @type {Record<string, (local: Date) => number>} For a field with names, the index of the name. */
const FIELDS = {
  weekday: (local) => local.getUTCDay(),
  year: (local) => local.getUTCFullYear(),
  month: (local) => local.getUTCMonth(),
  day: (local) => local.getUTCDate(),
  dayPeriod: (local) => local.getUTCHours(),
  hour: (local) => local.getUTCHours(),
  minute: (local) => local.getUTCMinutes(),
  second: (local) => local.getUTCSeconds(),
};

/**
 * @param {string} call
 * @param {Locales} locales
 * @param {Options} given
 */
export function dateFormat(call, locales, given) {
  const locale = localeOf(call, locales);
  const { timeZone = "UTC", timeZoneName, hour12, ...options } = withDefaults(call, given);
  if (hour12 !== undefined) options.hourCycle = hour12 ? "h12" : "h23";
  // Versions of Node differ in the pattern for this.
  if (hour12 === false && locale === "ko-KR" && options.second) throw unsupported(call, "hour12 with seconds in ko-KR", ["hourCycle"]);

  // In English, a long time is a medium one with the zone.
  const isLongTime = options.timeStyle === "long" && locale === "en-US";
  if (isLongTime) options.timeStyle = "medium";

  const zone = zoneNamed(call, timeZone);
  const parts = patternOf(call, locale, options, hour12 && locale === "ja-JP" ? 0 : 12);
  if (isLongTime) parts.push(...zoneParts(call, locale, TIME, "short"));
  if (timeZoneName !== undefined) {
    parts.push(...zoneParts(call, locale, options, timeZoneName));
    // A weekday that is the whole date has a comma only with a zone.
    if (options.weekday && !options.year && !options.month && !options.day) parts[1] = { type: "literal", text: () => ", " };
  }

  /** @param {Date | number} date */
  function formatToParts(date = Date.now()) {
    const time = Math.trunc(Number(date));
    if (Number.isNaN(time)) throw new RangeError("Invalid time value");

    const period = periodAt(call, zone, time);
    const local = new Date(time + 1000 * period.offsetSeconds);
    if (!(local.getUTCFullYear() > 0)) throw unsupported(call, "this year");

    return parts.map(({ type, text }) => ({ type, value: text(local, period) }));
  }

  return {
    formatToParts,
    /** @param {Date | number} [date] */
    format(date) {
      // Node has the narrow space only in the parts.
      return formatToParts(date).map(({ value }) => value).join("").replaceAll("\u202f", " ");
    },
    resolvedOptions: () => ({ locale, calendar: "gregory", numberingSystem: "latn", timeZone: zone, ...options }),
  };
}

/** @type {(call: string, options: Options) => Options} */
function withDefaults(call, options) {
  const hasDate = options.weekday || options.year || options.month || options.day || options.dateStyle;
  const hasTime = options.hour || options.minute || options.second || options.timeStyle;

  if (call === "toLocaleDateString") return hasDate ? options : { ...options, ...DATE };
  if (call === "toLocaleTimeString") return hasTime ? options : { ...options, ...TIME };
  if (hasDate || hasTime) return options;
  return { ...options, ...DATE, ...(call === "toLocaleString" && TIME) };
}

/** @type {(call: string, locale: string, options: Options, noon: number) => Part[]} */
function patternOf(call, locale, options, noon) {
  const layout = options.dateStyle || options.timeStyle ? 1 : 0;
  const { dateOptions, timeOptions, dates, times } = LAYOUTS[layout];
  checkOptions(call, options, [...dateOptions, ...timeOptions]);

  const date = dates.indexOf(JSON.stringify(options, dateOptions));
  const time = times.indexOf(JSON.stringify(options, timeOptions));
  if (date < 0 || time < 0) throw unsupported(call, `the options ${JSON.stringify(options)}`, [SUPPORTED]);

  // A date has a row for each half of the pattern, and a row has an item for each time.
  const rows = data.locales[locale].rows.split("\n");
  const codes = [0, 1].flatMap((half) => {
    const row = data.locales[locale].dates[layout][2 * date + half];
    const [order, ...halves] = String(itemOf(rows, row)).split(" ");
    return [...itemOf(halves, String(itemOf(data.orders, order))[time])];
  });
  return codes.map((code) => partOf(itemOf(data.parts, code), noon));
}

/** @type {(description: string, noon: number) => Part} */
function partOf(description, noon) {
  const [type, form, ...details] = description.split("|");
  const field = FIELDS[type];
  if (type === "literal") return { type, text: () => form };
  if (form === "names") return { type, text: (local) => details[field(local)] };

  /** @param {Date} local */
  function text(local) {
    let number = field(local);
    if (type === "month") number += 1;
    if (details[0] === "h12") number = number % 12 || noon;
    return form === "2" ? `0${number}`.slice(-2) : String(number);
  }
  return { type, text };
}

/** @type {(call: string, locale: string, options: Options, style: string) => Part[]} */
function zoneParts(call, locale, options, style) {
  const isNumericDate = ["numeric", "2-digit"].includes(options.month) && !options.hour;
  const hasPattern = locale === "en-US" && (options.minute || isNumericDate);
  if (!hasPattern || !["short", "shortOffset", "longOffset"].includes(style)) {
    throw unsupported(call, `timeZoneName "${style}" with this locale and these options`, ["short, shortOffset and longOffset in en-US"]);
  }

  return [
    { type: "literal", text: () => (options.minute ? " " : ", ") },
    { type: "timeZoneName", text: (_, period) => nameOf(call, period, style) },
  ];
}

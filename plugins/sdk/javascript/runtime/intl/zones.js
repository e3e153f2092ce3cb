// The offsets of the IANA time zones.

import { ZONES_END, ZONES_START, itemOf } from "./layouts.js";
import { data, unsupported } from "./locales.js";

/** @typedef {{ end: number, offsetSeconds: number, abbreviation: string }} Period */

const { names, histories, durations, offsets } = data.zones;
const UTC = { end: Infinity, offsetSeconds: 0, abbreviation: "UTC" };
/** @type {Map<string, Period[]>} */
const unpacked = new Map();

/** @type {(call: string, wanted: string) => string} */
export function zoneNamed(call, wanted) {
  if (Object.hasOwn(names, wanted)) return wanted;

  const found = Object.keys(names).find((name) => name.toLowerCase() === String(wanted).toLowerCase());
  if (!found) throw unsupported(call, `the time zone ${wanted}`);
  return found;
}

/** @type {(call: string, zone: string, time: number) => Period} */
export function periodAt(call, zone, time) {
  if (zone === "UTC") return UTC;
  if (time < ZONES_START || time >= ZONES_END) throw unsupported(call, "time zones before 1970 or after 2099");

  const periods = unpacked.get(zone) ?? unpack(zone);
  let low = 0;
  let high = periods.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (time < periods[middle].end) high = middle;
    else low = middle + 1;
  }
  return periods[low];
}

/**
 * The text for the option `timeZoneName` in en-US.
 * @type {(call: string, period: Period, style: string) => string}
 */
export function nameOf(call, { offsetSeconds, abbreviation }, style) {
  if (offsetSeconds % 60 !== 0 || (style === "short" && abbreviation === "?")) {
    throw unsupported(call, "the name of this time zone at that time");
  }
  if (style === "short" && abbreviation) return abbreviation;

  const sign = offsetSeconds < 0 ? "-" : "+";
  const digits = new Date(1000 * Math.abs(offsetSeconds)).toISOString().slice(11, 16);
  return `GMT${sign}${style === "longOffset" ? digits : digits.replace(/^0|:00$/g, "")}`;
}

/** @param {string} zone */
function unpack(zone) {
  const history = itemOf(histories, names[zone]);
  const periods = [];

  for (let at = 0, end = ZONES_START; at < history.length; at += 2) {
    const [offset, abbreviation] = itemOf(offsets, history[at + 1]).split("|");
    end += 1000 * itemOf(durations, history[at]);
    periods.push({ end, offsetSeconds: Number(offset), abbreviation });
  }

  unpacked.set(zone, periods);
  return periods;
}

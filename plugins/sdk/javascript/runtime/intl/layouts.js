// What data.json covers. The script that writes it, interpreter/intl-data.js, uses the same lists.

/** A character with this code refers to the first item of a table. */
export const FIRST_CODE = 0x23;
export const ZONES_START = Date.UTC(1970, 0);
export const ZONES_END = Date.UTC(2100, 0);

const DIGITS = ["numeric", "2-digit"];
const NAMES = ["short", "long"];
const CYCLES = ["h12", "h23"];

/** Each of a layout's dates can be combined with each of its times. Both are options as JSON. */
export const LAYOUTS = [
  layout(
    { weekday: NAMES, year: DIGITS, month: [...DIGITS, ...NAMES], day: DIGITS },
    { hour: DIGITS, minute: DIGITS, second: DIGITS, hourCycle: CYCLES },
  ),
  layout({ dateStyle: ["short", "medium", "long", "full"] }, { timeStyle: ["short", "medium"], hourCycle: CYCLES }),
];

/**
 * @template Item
 * @param {Item[]} table
 * @param {string} code
 */
export function itemOf(table, code) {
  return table[code.charCodeAt(0) - FIRST_CODE];
}

/**
 * @param {Record<string, string[]>} date
 * @param {Record<string, string[]>} time
 */
function layout(date, time) {
  const times = combinations(time).filter(({ hour, minute, second }) => (hour || !minute) && (minute || !second));
  return {
    dateOptions: Object.keys(date),
    timeOptions: Object.keys(time),
    dates: combinations(date).map((options) => JSON.stringify(options)),
    times: times.map((options) => JSON.stringify(options)),
  };
}

/** @param {Record<string, string[]>} choices Each option can also be absent. */
function combinations(choices) {
  /** @type {Record<string, string>[]} */
  let all = [{}];
  for (const [name, values] of Object.entries(choices)) {
    all = all.flatMap((options) => [options, ...values.map((value) => ({ ...options, [name]: value }))]);
  }
  return all;
}

// Writes runtime/intl/data.json. Run it with Node after an update of moment-timezone, or to add a locale or a currency.
//
// The libraries that implement Intl are larger than the whole interpreter. So this records what Node's Intl does for each
// supported combination of options, and the runtime only fills in the values.

import { writeFileSync } from "node:fs";

import moment from "moment-timezone";

import { FIRST_CODE, LAYOUTS, ZONES_END, ZONES_START } from "../runtime/intl/layouts.js";

const LOCALES = ["en-US", "en-GB", "en-CA", "de-DE", "es-ES", "fr-FR", "sv-SE"];
const CURRENCIES = "AUD BRL CAD CHF CNY CZK DKK EUR GBP HKD INR JPY KRW MXN NOK NZD PLN SEK SGD TRY USD ZAR".split(" ");
/** Each month, each weekday and both halves of the day. All numbers of the first have one digit, which shows padding. */
const SAMPLES = Array.from({ length: 12 }, (_, month) => new Date(Date.UTC(2009, month, 2, month ? 15 : 3, 4, 5)));

/** Stores each distinct item once. One character refers to it. */
class Table {
  /** @type {Map<string, number>} */
  #indexes = new Map();

  /** @param {string} item */
  code(item) {
    if (!this.#indexes.has(item)) this.#indexes.set(item, this.#indexes.size);
    return String.fromCharCode(FIRST_CODE + Number(this.#indexes.get(item)));
  }

  toJSON() {
    return [...this.#indexes.keys()];
  }
}

const parts = new Table();
const halves = new Table();
const rows = new Table();

/** @type {(locale: string, options: object) => string} The codes of what precedes the hour, and of the rest. */
function pattern(locale, options) {
  const format = new Intl.DateTimeFormat(locale, { ...options, timeZone: "UTC" });
  const samples = SAMPLES.map((date) => format.formatToParts(date));

  const codes = samples[0].map(({ type, value }, index) => {
    if (type === "literal") return parts.code(`${type}|${value}`);
    if (type === "hour") return parts.code(`${type}|${value.length}|${format.resolvedOptions().hourCycle}`);
    if (/^\d+$/.test(value)) return parts.code(`${type}|${value.length}`);

    /** @type {string[]} */
    const names = [];
    for (const [month, date] of SAMPLES.entries()) {
      const at = type === "weekday" ? date.getUTCDay() : type === "month" ? month : Math.sign(month);
      names[at] = samples[month][index].value;
    }
    return parts.code([type, "names", ...names].join("|"));
  });

  const hour = samples[0].findIndex(({ type }) => type === "hour");
  const time = hour < 0 ? [] : codes.splice(hour);
  return halves.code(codes.join("")) + halves.code(time.join(""));
}

/** @type {(locale: string, options: object) => string} Digits after the point, and what surrounds each sign's number. */
function numberPattern(locale, options) {
  const format = new Intl.NumberFormat(locale, options);
  const { minimumFractionDigits, maximumFractionDigits } = format.resolvedOptions();
  const shapes = [0, -0].map((zero) => format.format(zero).replace(/0([.,]0+)?/, "#"));
  return [minimumFractionDigits, maximumFractionDigits, ...shapes].join("|");
}

/** @param {string} locale */
function localeData(locale) {
  const [, group, , point] = new Intl.NumberFormat(locale).formatToParts(12345.6).map(({ value }) => value);
  const currencies = CURRENCIES.map((currency) => [currency, numberPattern(locale, { style: "currency", currency })]);
  const styles = ["decimal", "percent"].map((style) => [style, numberPattern(locale, { style })]);

  const dates = LAYOUTS.map(({ dates: allDates, times }) => {
    const codes = allDates.map((date) => {
      const patterns = times.map((time) => pattern(locale, { ...JSON.parse(date), ...JSON.parse(time) }));
      return [0, 1].map((half) => rows.code(patterns.map((both) => both[half]).join(""))).join("");
    });
    return codes.join("");
  });

  const groupedDigitsMin = (1234).toLocaleString(locale).includes(group) ? 4 : 5;
  return { dates, group, point, groupedDigitsMin, numbers: Object.fromEntries([...styles, ...currencies]) };
}

function zoneData() {
  const durations = new Table();
  const offsets = new Table();
  const histories = new Table();

  const entries = moment.tz.names().map((/** @type {string} */ name) => {
    const zone = moment.tz.zone(name);
    const format = new Intl.DateTimeFormat("en-US", { timeZone: name, timeZoneName: "short" });
    /** @param {number} time */
    const abbreviation = (time) => format.format(time).split(", ")[1].replace(/GMT.+/, "");

    let history = "";
    let start = ZONES_START;
    for (const [index, until] of zone.untils.entries()) {
      const end = Math.min(until, ZONES_END);
      if (end <= start) continue;

      const short = abbreviation(start) === abbreviation(end - 1) ? abbreviation(start) : "?";
      history += durations.code(String((end - start) / 1000));
      history += offsets.code(`${Math.round(-60 * zone.offsets[index])}|${short}`);
      start = end;
    }
    return [name, histories.code(history)];
  });

  const names = Object.fromEntries(entries);
  return { version: moment.tz.dataVersion, names, histories, offsets, durations: durations.toJSON().map(Number) };
}

function collationData() {
  /** @type {(first: number, last: number) => string[]} */
  const range = (first, last) => Array.from({ length: last - first + 1 }, (_, at) => String.fromCharCode(first + at));
  const { compare } = new Intl.Collator("en");

  const characters = [...range(0x20, 0x40), ...range(0x5b, 0x7e), ..."\t\n\r¡¿«»§°©®±×÷£¥€–—‘’“”ıþ"];
  const marks = [...range(0x300, 0x304), ...range(0x306, 0x30c), ..."\u031b\u0323\u0326\u0327\u0328\u0335\u0338"];
  return { characters: characters.sort(compare).join(""), marks: marks.sort(compare).join("") };
}

const locales = Object.fromEntries(LOCALES.map((locale) => [locale, localeData(locale)]));
const data = { cldr: process.versions.cldr, locales, rows, halves, parts, zones: zoneData(), collation: collationData() };
writeFileSync(new URL("../runtime/intl/data.json", import.meta.url), `${JSON.stringify(data)}\n`);

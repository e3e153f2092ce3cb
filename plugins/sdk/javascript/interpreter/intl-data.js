// Writes runtime/intl/data.json. Run it with Node after an update of moment-timezone, or to add a locale.
//
// The libraries that implement Intl are larger than the whole interpreter. So this records what Node's Intl does for each
// supported combination of options, and the runtime only fills in the values.

import { writeFileSync } from "node:fs";

import moment from "moment-timezone";

import { LAYOUTS, ZONES_END, ZONES_START } from "../runtime/intl/layouts.js";
import { currencyData, numberData, numberTables } from "./intl-numbers.js";
import { displayNames, wordData, wordTables } from "./intl-words.js";
import { Table } from "./table.js";

/** A language alone must format as its first locale does. A new language also needs a rule in runtime/intl/plurals.js. */
const LOCALES = `en-US en-GB en-CA en-AU en-IE en-IN en-NZ en-SG en-ZA bg-BG cs-CZ da-DK de-DE de-AT de-CH el-GR es-ES es-AR es-CL es-CO
  es-MX es-US fi-FI fr-FR fr-BE fr-CA fr-CH hi-IN hu-HU id-ID it-IT ja-JP ko-KR ms-MY nb-NO nl-NL nl-BE pl-PL pt-BR pt-PT ro-RO ru-RU
  sk-SK sv-SE tr-TR uk-UA vi-VN zh-CN zh-HK zh-TW`.split(/\s+/);
const TIME_FIELDS = ["dayPeriod", "hour", "minute", "second"];
/** Each month and each weekday. All numbers of the first have one digit, which shows padding. */
const SAMPLES = Array.from({ length: 12 }, (_, month) => new Date(Date.UTC(2009, month, 2, 3, 4, 5)));
const HOURS = Array.from({ length: 24 }, (_, hour) => new Date(Date.UTC(2009, 0, 2, hour, 4, 5)));

const parts = new Table();
const orders = new Table();
/** @type {Map<string, string>} The times of one date have the same names. */
const knownNames = new Map();

/** @type {(locale: string, date: string, time: string) => string[]} The codes of the date and of the time, in their order. */
function pattern(locale, date, time) {
  const format = new Intl.DateTimeFormat(locale, { ...JSON.parse(date), ...JSON.parse(time), timeZone: "UTC" });
  const sample = format.formatToParts(SAMPLES[0]);

  const codes = sample.map(({ type, value }, index) => {
    if (type === "literal") return parts.code(`${type}|${value}`);
    if (type === "hour") return parts.code(`${type}|${value.length}|${format.resolvedOptions().hourCycle}`);
    if (/^\d+$/.test(value)) return parts.code(`${type}|${value.length}`);

    const key = [locale, date, type, value].join();
    if (!knownNames.has(key)) knownNames.set(key, namesOf(format, type, index).join("|"));
    return parts.code(`${type}|names|${knownNames.get(key)}`);
  });

  const startsWithTime = TIME_FIELDS.includes(sample[0].type);
  const middle = sample.findIndex(({ type }) => type !== "literal" && TIME_FIELDS.includes(type) !== startsWithTime);
  const rest = middle < 0 ? [] : codes.splice(middle);
  return [codes.join(""), rest.join("")];
}

/** @type {(format: Intl.DateTimeFormat, type: string, index: number) => string[]} */
function namesOf(format, type, index) {
  /** @type {string[]} */
  const names = [];
  for (const [at, date] of (type === "dayPeriod" ? HOURS : SAMPLES).entries()) {
    names[type === "weekday" ? date.getUTCDay() : at] = format.formatToParts(date)[index].value;
  }
  return names;
}

/** @param {string[]} halves One for each time. A row is the order of the distinct ones, and then those. */
function rowOf(halves) {
  const distinct = [...new Set(halves)];
  const order = new Table();
  return [orders.code(halves.map((half) => order.code(half)).join("")), ...distinct].join(" ");
}

/** @param {string} locale */
function localeData(locale) {
  const rows = new Table();
  const dates = LAYOUTS.map(({ dates: allDates, times }) => {
    const codes = allDates.map((date) => {
      const patterns = times.map((time) => pattern(locale, date, time));
      return [0, 1].map((half) => rows.code(rowOf(patterns.map((both) => both[half])))).join("");
    });
    return codes.join("");
  });

  return { dates, rows: rows.toJSON().join("\n"), ...numberData(locale), ...wordData(locale) };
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

  const characters = [...range(0x20, 0x40), ...range(0x5b, 0x7e), ..."\t\n\r¡¿«»§°©®±×÷£¥€–—ıþ"];
  const marks = [...range(0x300, 0x304), ...range(0x306, 0x30c), ..."\u031b\u0323\u0326\u0327\u0328\u0335\u0338"];
  return { characters: characters.sort(compare).join(""), marks: marks.sort(compare).join("") };
}

const locales = Object.fromEntries(LOCALES.map((locale) => [locale, localeData(locale)]));
const tables = Object.entries({ orders, parts, ...numberTables, ...wordTables }).map(([name, table]) => [name, table.toJSON().join("\n")]);
const data = {
  cldr: process.versions.cldr,
  locales,
  tables: Object.fromEntries(tables),
  ...currencyData,
  names: displayNames(),
  zones: zoneData(),
  collation: collationData(),
};
writeFileSync(new URL("../runtime/intl/data.json", import.meta.url), `${JSON.stringify(data)}\n`);

// Records how Node formats numbers. runtime/intl/numbers.js describes the tables.

import { pluralOf } from "../runtime/intl/plurals.js";
import { Table } from "./table.js";

const CURRENCIES = Intl.supportedValuesOf("currency");
const UNITS = [...Intl.supportedValuesOf("unit"), "kilometer-per-hour", "mile-per-hour", "meter-per-second"];
const NUMBER_PARTS = ["integer", "group", "decimal", "fraction"];
/** No locale has a word for a larger number. */
const MAGNITUDE_MAX = 20;
/** With any first digit and length, these have each plural category. */
export const PLURAL_SAMPLES = ["2", "5", "1.5", "2.5", "1.0", "10", "20", "21", "22", "10.5", "100", "101", "102", "120", "100.5", "1000"];

const shapes = new Table();
const steps = new Table();
const styles = new Table();
const currencies = new Table();
const symbols = new Table();
/** @type {Map<string, string>} Most currencies of a locale differ only in their symbol. */
const knownStyles = new Map();

export const numberTables = { shapes, steps, styles, currencies, symbols };
export const currencyData = {
  currencyCodes: CURRENCIES.join(" "),
  currencyDigits: CURRENCIES.map((currency) => formatOf("en", { style: "currency", currency }).resolvedOptions().maximumFractionDigits).join(""),
};

/** @param {string} locale */
export function numberData(locale) {
  const compact = ["short", "long"].map((compactDisplay) => styleOf(locale, { notation: "compact", compactDisplay }));

  return {
    decimal: styleOf(locale, {}) + compact.join(""),
    percent: styleOf(locale, { style: "percent" }),
    currencies: CURRENCIES.map((currency) => currencies.code(currencyOf(locale, currency))).join(""),
    notANumber: formatOf(locale, {}).format(NaN),
    units: ["en-US", "en-GB"].includes(locale) ? unitsOf(locale) : undefined,
  };
}

/** @type {(locale: string, options: object) => Intl.NumberFormat} */
function formatOf(locale, options) {
  return new Intl.NumberFormat(locale, options);
}

/** @type {(locale: string, currency: string) => string} For each display: the symbol, and then three styles. */
function currencyOf(locale, currency) {
  const displays = ["symbol", "narrowSymbol", "code"].map((currencyDisplay) => {
    const options = { style: "currency", currency, currencyDisplay, minimumFractionDigits: 1 };
    const sample = formatOf(locale, options).formatToParts(-12345.6);
    const symbol = sample.find(({ type }) => type === "currency")?.value ?? "";

    // A letter next to a digit needs a space.
    const edges = [symbol[0], symbol.at(-1)].map((edge) => /[\p{S}\p{Z}]/u.test(edge ?? ""));
    const key = JSON.stringify([locale, edges, sample.map(({ type, value }) => type === "currency" || value)]);
    if (!knownStyles.has(key)) {
      const variants = [{}, { currencySign: "accounting" }, { notation: "compact" }];
      knownStyles.set(key, variants.map((variant) => styleOf(locale, { ...options, ...variant })).join(""));
    }
    return symbols.code(symbol === currency ? "" : symbol) + knownStyles.get(key);
  });
  return displays.join("");
}

/** @param {string} locale */
function unitsOf(locale) {
  const entries = UNITS.map((unit) => {
    const formats = ["short", "narrow", "long"].map((unitDisplay) => formatOf(locale, { style: "unit", unit, unitDisplay }));
    return [unit, formats.flatMap((format) => [1, 2].map((count) => shapeOf(format.formatToParts(count)))).join("")];
  });
  return Object.fromEntries(entries);
}

/** @type {(locale: string, options: Record<string, unknown>) => string} */
function styleOf(locale, options) {
  const plain = formatOf(locale, { ...options, notation: "standard", minimumFractionDigits: 1 });
  const scale = options.style === "percent" ? 100 : 1;
  const sample = plain.formatToParts(123456789.5 / scale);
  /** @param {string} wanted */
  const all = (wanted) => sample.filter(({ type }) => type === wanted).map(({ value }) => value);
  const groupedDigitsMin = plain.formatToParts(1234 / scale).some(({ type }) => type === "group") ? 4 : 5;

  const length = options.notation ? MAGNITUDE_MAX + 1 : 1;
  const codes = Array.from({ length }, (_, magnitude) => stepOf(locale, options, magnitude));
  return styles.code(JSON.stringify([all("group")[0], all("decimal")[0], all("integer")[1].length, groupedDigitsMin, codes.join("")]));
}

/** @type {(locale: string, options: Record<string, unknown>, magnitude: number) => string} */
function stepOf(locale, options, magnitude) {
  const formats = [0, 1].map((digits) => {
    const exact = { ...options, minimumFractionDigits: digits, maximumFractionDigits: digits };
    return ["auto", "always"].map((signDisplay) => formatOf(locale, { ...exact, signDisplay }));
  });
  /** @type {(value: number, digits: number) => string} */
  const signed = (value, digits) => {
    const [auto, always] = formats[digits];
    return [auto.formatToParts(value), auto.formatToParts(-value), always.formatToParts(value)].map(shapeOf).join("");
  };
  if (!options.notation) return steps.code(JSON.stringify([0, { other: signed(2, 0) }]));

  const integers = formats[0][0].formatToParts(Number(`2e${magnitude}`)).filter(({ type }) => type === "integer");
  const length = integers.map(({ value }) => value).join("").length;
  const shift = magnitude + 1 - length;

  /** @type {Record<string, string>} */
  const forms = {};
  for (const sample of PLURAL_SAMPLES) {
    const [whole, fraction = ""] = sample.split(".");
    if (whole.length === length && sample !== "1.0") forms[pluralOf(locale)({ whole, fraction })] = signed(Number(`${sample}e${shift}`), fraction.length);
  }
  forms.other ??= signed(Number(`2e${magnitude}`), 0);
  if (length === 1) Object.assign(forms, { 1: signed(Number(`1e${shift}`), 0), "1.0": signed(Number(`1e${shift}`), 1) });

  const needed = Object.entries(forms).filter(([form, codes]) => form === "other" || codes !== forms.other || /\d/.test(form));
  const isUniform = needed.every(([, codes]) => codes === forms.other);
  return steps.code(JSON.stringify([shift, isUniform ? { other: forms.other } : Object.fromEntries(needed)]));
}

/** @param {Intl.NumberFormatPart[]} parts */
function shapeOf(parts) {
  const texts = parts.map(({ type, value }) => (NUMBER_PARTS.includes(type) ? "#" : `${type}=${type === "currency" ? "" : value}`));
  return shapes.code(texts.join("|").replace(/#(\|#)+/, "#"));
}

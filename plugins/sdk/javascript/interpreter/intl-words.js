// Records Node's relative times, lists and names for runtime/intl/words.js.

import { pluralOf } from "../runtime/intl/plurals.js";
import { LIST_TYPES, STYLES, TIME_UNITS } from "../runtime/intl/words.js";
import { PLURAL_SAMPLES } from "./intl-numbers.js";
import { Table } from "./table.js";

const LETTERS = [..."ABCDEFGHIJKLMNOPQRSTUVWXYZ"];
const PAIRS = LETTERS.flatMap((first) => LETTERS.map((second) => first + second));

const phrases = new Table();
export const wordTables = { phrases };

/** @param {string} locale */
export function wordData(locale) {
  const styles = locale.startsWith("en") ? STYLES : ["long"];
  const times = styles.flatMap((style) => TIME_UNITS.map((unit) => timePhrases(locale, style, unit)));
  const lists = LIST_TYPES.flatMap((type) => STYLES.map((style) => listPhrases(locale, type, style)));
  return { times: times.join(""), lists: lists.join("") };
}

/** In English. */
export function displayNames() {
  const codes = { region: PAIRS, language: PAIRS.map((pair) => pair.toLowerCase()), currency: Intl.supportedValuesOf("currency") };

  const entries = Object.entries(codes).map(([type, all]) => {
    const names = new Intl.DisplayNames("en", { type: /** @type {any} */ (type), fallback: "none" });
    return [type, all.filter((code) => names.of(code)).map((code) => `|${code}=${names.of(code)}`).join("")];
  });
  return Object.fromEntries(entries);
}

/** @type {(locale: string, style: any, unit: any) => string} By sign and plural category, and by number for words such as "today". */
function timePhrases(locale, style, unit) {
  const always = new Intl.RelativeTimeFormat(locale, { style });
  const auto = new Intl.RelativeTimeFormat(locale, { style, numeric: "auto" });
  /** @param {number} value */
  const phrase = (value) => always.formatToParts(value, unit).map((part) => (part.type === "literal" ? part.value : "#")).join("").replace(/#+/, "#");

  /** @type {Record<string, string>} */
  const found = {};
  for (const sign of ["+", "-"]) {
    for (const sample of ["1", "1000000", ...PLURAL_SAMPLES.filter((text) => text !== "1.0")]) {
      const [whole, fraction = ""] = sample.split(".");
      found[sign + pluralOf(locale)({ whole, fraction })] = phrase(Number(sign + sample));
    }
  }
  for (const value of [-2, -1, 0, 1, 2]) {
    if (auto.format(value, unit) !== always.format(value, unit)) found[value] = auto.format(value, unit);
  }
  return phrases.code(JSON.stringify(found));
}

/** @type {(locale: string, type: any, style: any) => string} What joins a pair, and the first, middle and last items of more. */
function listPhrases(locale, type, style) {
  const format = new Intl.ListFormat(locale, { type, style });
  const joints = ["##", "####"].flatMap((items) => format.format([...items]).split("#").slice(1, -1));
  return phrases.code(JSON.stringify(joints));
}

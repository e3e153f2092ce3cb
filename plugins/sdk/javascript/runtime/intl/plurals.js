// Intl.PluralRules. The other formats choose their words with the same rules.

import { DIGIT_OPTIONS, decimalOf, rounding } from "./digits.js";
import { checkOptions, choice, localeOf } from "./locales.js";

/** @import { Locales, Options } from "./locales.js" */
/** @typedef {(whole: number, fraction: string) => string | false} Rule No category means `other`. */

/** @type {(number: number, first: number, last: number) => boolean} */
const within = (number, first, last) => number >= first && number <= last;
/** @type {(whole: number) => boolean} */
const endsInFew = (whole) => within(whole % 10, 2, 4) && !within(whole % 100, 12, 14);
/** @type {Rule} */
const millions = (whole, fraction) => whole > 0 && whole % 1e6 === 0 && !fraction && "many";

/** @type {Record<string, Rule>} */
const CARDINALS = {
  "en de nl sv fi": (whole, fraction) => whole === 1 && !fraction && "one",
  "nb el hu tr bg": (whole, fraction) => whole === 1 && !Number(fraction) && "one",
  "pt-PT it": (whole, fraction) => (whole === 1 && !fraction ? "one" : millions(whole, fraction)),
  "fr pt": (whole, fraction) => (whole < 2 ? "one" : millions(whole, fraction)),
  es: (whole, fraction) => (whole === 1 && !Number(fraction) ? "one" : millions(whole, fraction)),
  da: (whole, fraction) => (whole === 1 || (whole === 0 && Number(fraction) > 0)) && "one",
  hi: (whole, fraction) => (whole === 0 || (whole === 1 && !Number(fraction))) && "one",
  "cs sk": (whole, fraction) => (fraction ? "many" : whole === 1 ? "one" : within(whole, 2, 4) && "few"),
  pl: (whole, fraction) => !fraction && (whole === 1 ? "one" : endsInFew(whole) ? "few" : "many"),
  "ru uk": (whole, fraction) => !fraction && (whole % 10 === 1 && whole % 100 !== 11 ? "one" : endsInFew(whole) ? "few" : "many"),
  ro: (whole, fraction) => (whole === 1 && !fraction ? "one" : (fraction || whole === 0 || within(whole % 100, 1, 19)) && "few"),
  "ja zh ko id ms vi": () => false,
};

/** @type {Rule} */
const ENGLISH_ORDINALS = (whole, fraction) =>
  !Number(fraction) && !within(whole % 100, 11, 13) && ["", "one", "two", "few"][whole % 10];

/** @type {(locale: string, rule?: Rule) => (digits: { whole: string, fraction: string }) => string} */
export function pluralOf(locale, rule = cardinalRule(locale)) {
  // The rules read only the last six digits of a long number.
  return ({ whole, fraction }) => rule(Number(whole.length > 9 ? `1${whole.slice(-8)}` : whole), fraction) || "other";
}

/** @type {(call: string, locales: Locales, options: Options) => object} */
export function pluralRules(call, locales, options) {
  checkOptions(call, options, ["type", ...DIGIT_OPTIONS]);
  const locale = localeOf(call, locales);
  const type = choice(call, options, "type", locale.startsWith("en") ? ["cardinal", "ordinal"] : ["cardinal"]);
  const select = pluralOf(locale, type === "ordinal" ? ENGLISH_ORDINALS : undefined);
  const { round } = rounding(call, options, 0, 3);

  return {
    /** @param {number} value */
    select: (value) => (Number.isFinite(Number(value)) ? select(round(decimalOf(String(Math.abs(value))), false)) : "other"),
  };
}

/** @param {string} locale */
function cardinalRule(locale) {
  const lists = Object.keys(CARDINALS);
  const found = lists.find((list) => list.split(" ").some((tag) => `${locale}-`.startsWith(`${tag}-`)));
  return CARDINALS[String(found)];
}

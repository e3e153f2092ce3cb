// Intl.RelativeTimeFormat, Intl.ListFormat and Intl.DisplayNames, from the phrases in data.json.

import { decimalOf, rounding } from "./digits.js";
import { itemOf } from "./layouts.js";
import { checkOptions, choice, data, localeOf, unsupported } from "./locales.js";
import { numberFormat } from "./numbers.js";
import { pluralOf } from "./plurals.js";

/** @import { Locales, Options } from "./locales.js" */

export const STYLES = ["long", "short", "narrow"];
export const TIME_UNITS = ["second", "minute", "hour", "day", "week", "month", "quarter", "year"];
export const LIST_TYPES = ["conjunction", "disjunction", "unit"];
const ROUNDING = { roundingMode: "halfEven" };
/** @type {Record<string, RegExp>} */
const CODES = { region: /^[A-Z]{2}$/, language: /^[a-z]{2}$/, currency: /^[A-Z]{3}$/ };

/** @type {(call: string, locales: Locales, options: Options) => object} */
export function relativeTimeFormat(call, locales, options) {
  checkOptions(call, options, ["style", "numeric"]);
  const locale = localeOf(call, locales);
  const style = choice(call, options, "style", locale.startsWith("en") ? STYLES : ["long"]);
  const numeric = choice(call, options, "numeric", ["always", "auto"]);

  const codes = data.locales[locale].times.slice(STYLES.indexOf(style) * TIME_UNITS.length);
  const phrases = TIME_UNITS.map((_, index) => JSON.parse(itemOf(data.phrases, codes[index])));
  const numbers = numberFormat(call, locale, ROUNDING);
  const { round } = rounding(call, ROUNDING, 0, 3);
  const plural = pluralOf(locale);

  return {
    /** @type {(value: number, unit: string) => string} */
    format(value, unit) {
      const number = Number(value);
      const found = phrases[TIME_UNITS.indexOf(String(unit).replace(/s$/, ""))];
      if (!found) throw unsupported(call, `the unit ${unit}`, TIME_UNITS);
      if (!Number.isFinite(number)) throw new RangeError(`${call} needs a finite number`);

      // Node takes a number that is within half a percent for the whole number.
      const word = found[Math.sign(number) * Math.round(100 * Math.abs(number)) / 100];
      if (numeric === "auto" && word) return word;

      const sign = number < 0 || Object.is(number, -0) ? "-" : "+";
      const category = plural(round(decimalOf(String(Math.abs(number))), false));
      return found[sign + category].replace("#", numbers.format(Math.abs(number)));
    },
    resolvedOptions: () => ({ locale, style, numeric, numberingSystem: "latn" }),
  };
}

/** @type {(call: string, locales: Locales, options: Options) => object} */
export function listFormat(call, locales, options) {
  checkOptions(call, options, ["type", "style"]);
  const locale = localeOf(call, locales);
  const type = choice(call, options, "type", LIST_TYPES);
  const style = choice(call, options, "style", STYLES);

  const code = data.locales[locale].lists[LIST_TYPES.indexOf(type) * STYLES.length + STYLES.indexOf(style)];
  const [pair, first, middle, last] = JSON.parse(itemOf(data.phrases, code));

  return {
    /** @param {Iterable<string>} list */
    format(list = []) {
      const items = [...list];
      if (items.some((item) => typeof item !== "string")) throw new TypeError(`${call} needs a list of strings`);

      const joined = items.map((item, index) => {
        if (index === 0) return item;
        if (index < items.length - 1) return (index === 1 ? first : middle) + item;

        const joint = index === 1 ? pair : last;
        return (locale.startsWith("es") ? spanishJoint(joint, item) : joint) + item;
      });
      return joined.join("");
    },
    resolvedOptions: () => ({ locale, type, style }),
  };
}

/** @type {(joint: string, next: string) => string} The word changes before its own sound. */
function spanishJoint(joint, next) {
  if (/^(i|hi(?![ae]))/i.test(next)) return joint.replace(" y ", " e ");
  return /^(h?o|8|11( |$))/i.test(next) ? joint.replace(" o ", " u ") : joint;
}

/** @type {(call: string, locales: Locales, options: Options) => object} */
export function displayNames(call, locales, options) {
  checkOptions(call, options, ["type", "style", "fallback"]);
  choice(call, { locale: localeOf(call, locales) }, "locale", ["en-US"]);
  choice(call, options, "style", ["long"]);
  const type = choice(call, { type: String(options.type) }, "type", Object.keys(CODES));
  const fallback = choice(call, options, "fallback", ["code", "none"]);

  return {
    /** @param {string} given */
    of(given) {
      const code = type === "currency" ? String(given).toUpperCase() : given;
      if (!CODES[type].test(code)) throw unsupported(call, `the ${type} ${code}`, ["codes such as DE, de and EUR"]);

      const name = data.names[type].split(`|${code}=`)[1]?.split("|", 1)[0];
      return name ?? (fallback === "code" ? code : undefined);
    },
  };
}

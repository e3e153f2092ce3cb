// Intl and the methods that take a locale. QuickJS has no Intl, and its methods ignore their arguments.
//
// Each call gives Node's result, or throws an error that names the call.

import { unavailable } from "../errors.js";
import { collator } from "./intl/collation.js";
import { dateFormat } from "./intl/dates.js";
import { unsupported } from "./intl/locales.js";
import { numberFormat } from "./intl/numbers.js";
import { pluralRules } from "./intl/plurals.js";
import { segmenterWith } from "./intl/segments.js";
import { displayNames, listFormat, relativeTimeFormat } from "./intl/words.js";
import graphemes from "./late/graphemes.js?late";

/** @import { Locales, Options } from "./intl/locales.js" */
/** @typedef {(call: string, locales: Locales, options: Options) => any} Factory */

/** For each call. Programs usually ask for the same few formats with every record. */
const KEPT_FORMATS_MAX = 32;
const FACTORIES = {
  Collator: collator,
  DateTimeFormat: dateFormat,
  DisplayNames: displayNames,
  ListFormat: listFormat,
  NumberFormat: numberFormat,
  PluralRules: pluralRules,
  RelativeTimeFormat: relativeTimeFormat,
  Segmenter: segmenterWith((text) => graphemes().splitGraphemes(text)),
};
const MISSING = ["Locale", "getCanonicalLocales", "supportedValuesOf"];

export function installIntl() {
  /** @type {Record<string, unknown>} */
  const Intl = {};
  for (const [name, factory] of Object.entries(FACTORIES)) {
    Intl[name] = constructorOf(cached(`Intl.${name}`, factory));
  }
  for (const name of MISSING) Intl[name] = unavailable(`Intl.${name}`);
  Object.assign(globalThis, { Intl });

  installDateMethods();
  installNumberMethods();
  installTextMethods();
}

function installDateMethods() {
  for (const name of ["toLocaleString", "toLocaleDateString", "toLocaleTimeString"]) {
    const formatOf = cached(name, dateFormat);
    replace(Date, name, (date, locales, options) =>
      Number.isNaN(date.getTime()) ? "Invalid Date" : formatOf(locales, options).format(date),
    );
  }

  for (const method of [Date.prototype.toString, Date.prototype.toTimeString]) {
    replace(Date, method.name, (date) => method.call(date).replace("+0000", "+0000 (Coordinated Universal Time)"));
  }
}

function installNumberMethods() {
  const formatOf = cached("toLocaleString", numberFormat);
  for (const type of [Number, BigInt]) {
    replace(type, "toLocaleString", (number, locales, options) => formatOf(locales, options).format(number));
  }

  for (const type of [Array, Object.getPrototypeOf(Uint8Array)]) {
    replace(type, "toLocaleString", (items, locales, options) =>
      [...items].map((item) => item?.toLocaleString(locales, options)).join(),
    );
  }
}

function installTextMethods() {
  const collatorOf = cached("localeCompare", collator);
  replace(String, "localeCompare", (text, other, locales, options) => collatorOf(locales, options).compare(text, other));

  for (const name of ["toLocaleLowerCase", "toLocaleUpperCase"]) {
    replace(String, name, (text, locales) => {
      // Only these languages have rules of their own.
      if (/^(az|el|lt|tr)\b/i.test(locales)) throw unsupported(name, `the locale ${locales}`);
      return text[name.replace("Locale", "")]();
    });
  }
}

/** @type {(call: string, factory: Factory) => (locales: Locales, options?: Options) => any} */
function cached(call, factory) {
  const kept = new Map();

  return (locales, options) => {
    const key = options === undefined ? locales : JSON.stringify([locales, options]);
    if (!kept.has(key)) {
      if (kept.size === KEPT_FORMATS_MAX) kept.clear();
      kept.set(key, factory(call, locales, options ?? {}));
    }
    return kept.get(key);
  };
}

/**
 * Intl's constructors also work without `new`.
 * @type {(create: ReturnType<typeof cached>) => ReturnType<typeof cached>}
 */
function constructorOf(create) {
  return function Format(locales, options) {
    return Object.assign(Object.create(Format.prototype), create(locales, options));
  };
}

/** @type {(type: { prototype: object }, name: string, method: (...values: any[]) => unknown) => void} */
function replace(type, name, method) {
  /** @type {(this: unknown, ...values: unknown[]) => unknown} */
  const value = function (first, second, third) {
    return method(this, first, second, third);
  };
  Object.defineProperty(type.prototype, name, { value, writable: true, configurable: true });
}

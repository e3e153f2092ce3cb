// Intl.NumberFormat, from these tables of data.json:
//
//   style   the separators and the size of groups, and a step for each power of ten. Only compact styles have several.
//   step    the power of ten to divide by, and for each plural form the shapes without a sign, with minus and with plus
//   shape   the parts around the number, such as `minusSign=-|currency=|#`

import { DIGIT_OPTIONS, decimalOf, rounding } from "./digits.js";
import { itemOf } from "./layouts.js";
import { checkOptions, choice, data, localeOf, unsupported } from "./locales.js";
import { pluralOf } from "./plurals.js";

/** @import { Decimal, Rounded } from "./digits.js" */
/** @import { Locales, Options } from "./locales.js" */
/** @typedef {{ type: string, value: string }} Part */
/** @typedef {{ shift: number, forms: Record<string, string> }} Step */
/** @typedef {{ shape: string, outer?: string, type: string, whole: string, fraction: string }} Layout `outer` is a unit's shape. */

/** @type {Record<string, unknown[]>} */
const CHOICES = {
  style: ["decimal", "percent", "currency", "unit"],
  currencyDisplay: ["symbol", "narrowSymbol", "code"],
  currencySign: ["standard", "accounting"],
  unitDisplay: ["short", "narrow", "long"],
  notation: ["standard", "compact"],
  compactDisplay: ["short", "long"],
  signDisplay: ["auto", "never", "always", "exceptZero", "negative"],
  useGrouping: [undefined, true, false, "auto", "always", "min2"],
  minimumIntegerDigits: Array.from({ length: 21 }, (_, index) => index + 1),
  numberingSystem: ["latn"],
};
const OPTIONS = [...Object.keys(CHOICES), ...DIGIT_OPTIONS, "currency", "unit", "roundingMode", "trailingZeroDisplay"];
/** Only numbers beyond the largest word, such as "trillion", have more digits. Their plural forms are not recorded. */
const WORDED_DIGITS_MAX = 3;
/** The indexes of a step's shapes. */
const [UNSIGNED, MINUS, PLUS] = [0, 1, 2];

/**
 * @param {string} call
 * @param {Locales} locales
 * @param {Options} given
 */
export function numberFormat(call, locales, given) {
  checkOptions(call, given, OPTIONS);
  const locale = localeOf(call, locales);
  const options = { ...given };
  for (const [name, choices] of Object.entries(CHOICES)) options[name] = choice(call, given, name, choices);

  const { code, fractionDigits, symbol = "", unit } = styleOf(call, data.locales[locale], options);
  const [group, point, groupSize, usualGroupedMin, stepCodes] = JSON.parse(itemOf(data.styles, code));
  /** @type {Step[]} */
  const steps = [...stepCodes].map((step) => JSON.parse(itemOf(data.steps, step))).map(([shift, forms]) => ({ shift, forms }));
  const groupedDigitsMin = groupedMinOf(options, usualGroupedMin);
  const { round, resolved } = rounding(call, options, fractionDigits[0], fractionDigits[1]);
  const plural = pluralOf(locale);
  /** @type {Record<string, string>} Each shape as text, with # for the number. */
  const texts = {};

  /** @param {number} magnitude */
  const stepAt = (magnitude) => steps[Math.max(Math.min(magnitude, steps.length - 1), 0)];

  /** @type {(decimal: Decimal, isNegative: boolean) => { rounded: Rounded, step: Step }} */
  function scaled(decimal, isNegative) {
    if (steps.length === 1) return { rounded: round(decimal, isNegative), step: steps[0] };

    const first = stepAt(decimal.point - 1).shift;
    const rounded = round({ digits: decimal.digits, point: decimal.point - first }, isNegative);

    // Rounding can reach the next step, as in 999,999.
    const length = rounded.whole.length + first;
    const step = stepAt(length - 1);
    return { rounded: step.shift === first ? rounded : round({ digits: "1", point: length - step.shift }, isNegative), step };
  }

  /** @param {string} whole */
  function grouped(whole) {
    const digits = whole.padStart(options.minimumIntegerDigits, "0");
    if (digits.length < groupedDigitsMin) return digits;

    let end = digits.length - 3;
    let text = group + digits.slice(end);
    for (; end > groupSize; end -= groupSize) text = group + digits.slice(end - groupSize, end) + text;
    return digits.slice(0, end) + text;
  }

  /** @type {(value: number | bigint | string) => Layout} */
  function layoutOf(value) {
    const number = Number(value);
    const isNegative = number < 0 || Object.is(number, -0);
    const isExact = typeof value !== "number" && /^-?\d+(\.\d+)?$/.test(String(value));
    if (!isExact && !Number.isFinite(number)) return notFinite(number);

    const decimal = decimalOf(isExact ? String(value).replace("-", "") : String(Math.abs(number)));
    if (options.style === "percent" && decimal.digits) decimal.point += 2;
    const { rounded, step } = scaled(decimal, isNegative);
    const { whole, fraction } = rounded;

    const form = step.shift > 0 ? wordedForm(step.forms, rounded, isNegative) : step.forms.other;
    const shape = form[signOf(options.signDisplay, isNegative, whole === "0" && !Number(fraction))];
    return { shape, outer: unit?.[whole === "1" && !fraction && step.shift === 0 ? 0 : 1], type: "integer", whole: grouped(whole), fraction };
  }

  /** @type {(forms: Record<string, string>, rounded: Rounded, isNegative: boolean) => string} */
  function wordedForm(forms, rounded, isNegative) {
    const { whole, fraction } = rounded;
    if (whole.length > WORDED_DIGITS_MAX && steps.some((step) => Object.keys(step.forms).length > 1)) {
      throw unsupported(call, "a number this large in words");
    }

    const form = (whole === "1" && !Number(fraction) && forms[fraction ? "1.0" : "1"]) || forms[plural(rounded)] || forms.other;
    if (isNegative && options.signDisplay === "never" && !textOf(form[UNSIGNED]).includes("#")) {
      throw unsupported(call, "this number without a sign");
    }
    return form;
  }

  /** @type {(number: number) => Layout} */
  function notFinite(number) {
    const isNaN = Number.isNaN(number);
    const shape = steps[0].forms.other[signOf(options.signDisplay, number < 0, isNaN)];
    // The space after a symbol can depend on the digit that follows.
    if (/currency=\|literal=.\|#/.test(itemOf(data.shapes, shape))) throw unsupported(call, `${number} as an amount`);

    return { shape, outer: unit?.[1], type: isNaN ? "nan" : "infinity", whole: isNaN ? data.locales[locale].notANumber : "∞", fraction: "" };
  }

  /** @param {string} shape */
  const textOf = (shape) => (texts[shape] ??= partsOf(shape, symbol).map(({ value = "#" }) => value).join(""));
  /** @type {(shape: string, inner: Part[]) => Part[]} */
  const surround = (shape, inner) => partsOf(shape, symbol).flatMap((part) => (part.type === "#" ? inner : [part]));

  return {
    /** @param {number | bigint | string} value */
    format(value) {
      const { shape, outer, whole, fraction } = layoutOf(value);
      const text = textOf(shape).replace("#", fraction ? whole + point + fraction : whole);
      return outer ? textOf(outer).replace("#", text) : text;
    },
    /** @param {number | bigint | string} value */
    formatToParts(value) {
      const { shape, outer, type, whole, fraction } = layoutOf(value);
      const groups = type === "integer" ? whole.split(group) : [whole];
      const digits = groups.flatMap((text) => [{ type: "group", value: group }, { type, value: text }]).slice(1);
      if (fraction) digits.push({ type: "decimal", value: point }, { type: "fraction", value: fraction });

      return outer ? surround(outer, surround(shape, digits)) : surround(shape, digits);
    },
    resolvedOptions: () => ({ locale, style: options.style, currency: symbol ? options.currency.toUpperCase() : undefined, ...resolved }),
  };
}

/** @type {(call: string, locale: any, options: Options) => { code: string, fractionDigits: number[], symbol?: string, unit?: string }} */
function styleOf(call, locale, options) {
  const isCompact = options.notation === "compact";
  if (options.style === "currency") return currencyStyle(call, locale, options);
  if (options.style === "percent") {
    if (isCompact) throw unsupported(call, "compact percentages");
    return { code: locale.percent, fractionDigits: [0, 0] };
  }

  const code = locale.decimal[isCompact ? 1 + CHOICES.compactDisplay.indexOf(options.compactDisplay) : 0];
  if (options.style === "decimal") return { code, fractionDigits: [0, 3] };

  if (!locale.units) throw unsupported(call, "units in this locale", ["en-US", "en-GB"]);
  const shapes = locale.units[choice(call, { unit: String(options.unit) }, "unit", Object.keys(locale.units))];
  if (isCompact && options.unit === "percent") throw unsupported(call, "compact percentages");
  return { code, fractionDigits: [0, 3], unit: shapes.slice(2 * CHOICES.unitDisplay.indexOf(options.unitDisplay)) };
}

/** @type {typeof styleOf} */
function currencyStyle(call, locale, { currency, currencyDisplay, currencySign, signDisplay, notation, compactDisplay }) {
  const name = String(currency).toUpperCase();
  const index = data.currencyCodes.split(" ").indexOf(name);
  if (index < 0) throw unsupported(call, `the currency ${currency}`, ["the codes of ISO 4217"]);

  const isCompact = notation === "compact";
  if (isCompact && (currencySign !== "standard" || compactDisplay !== "short")) {
    throw unsupported(call, "compact amounts that are long or for accounting");
  }

  const start = 4 * CHOICES.currencyDisplay.indexOf(currencyDisplay);
  const [symbol, standard, accounting, compact] = itemOf(data.currencies, locale.currencies[index]).slice(start);
  const digits = Number(data.currencyDigits[index]);
  const code = isCompact ? compact : currencySign === "standard" || signDisplay === "never" ? standard : accounting;
  return { code, fractionDigits: [digits, digits], symbol: itemOf(data.symbols, symbol) || name };
}

/** @type {(options: Options, usual: number) => number} */
function groupedMinOf({ notation, useGrouping = "auto" }, usual) {
  if (useGrouping === false) return Infinity;
  if (useGrouping === "auto") return notation === "compact" ? 5 : usual;
  return useGrouping === "min2" ? 5 : 4;
}

/** @type {(display: string, isNegative: boolean, isZero: boolean) => number} */
function signOf(display, isNegative, isZero) {
  if (display === "never" || (isZero && (display === "exceptZero" || display === "negative"))) return UNSIGNED;
  if (isNegative) return MINUS;
  return display === "always" || display === "exceptZero" ? PLUS : UNSIGNED;
}

/** @type {(shape: string, symbol: string) => Part[]} */
function partsOf(shape, symbol) {
  return String(itemOf(data.shapes, shape)).split("|").map((part) => {
    const [type, value] = part.split("=");
    return { type, value: type === "currency" ? symbol : value };
  });
}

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
  const steps = [...stepCodes].map((step) => JSON.parse(itemOf(data.steps, step)));
  const groupedDigitsMin = groupedMinOf(options, usualGroupedMin);
  const { round, resolved } = rounding(call, options, fractionDigits[0], fractionDigits[1]);
  const plural = pluralOf(locale);
  /** @type {Record<string, Part[]>} */
  const shapes = {};

  /** @type {(magnitude: number) => [number, Record<string, string>]} */
  const stepAt = (magnitude) => steps[Math.max(Math.min(magnitude, steps.length - 1), 0)];

  /** @type {(decimal: Decimal, isNegative: boolean) => Rounded & { shift: number, forms: Record<string, string> }} */
  function scaled({ digits, point: length }, isNegative) {
    const first = stepAt(length - 1)[0];
    let rounded = round({ digits, point: length - first }, isNegative);

    // Rounding can reach the next step, as in 999,999.
    const [shift, forms] = stepAt(rounded.whole.length + first - 1);
    if (shift !== first) rounded = round({ digits: "1", point: rounded.whole.length + first - shift }, isNegative);
    return { whole: rounded.whole, fraction: rounded.fraction, shift, forms };
  }

  /** @type {(rounded: Rounded) => Part[]} */
  function digitParts({ whole, fraction }) {
    const digits = whole.padStart(options.minimumIntegerDigits, "0");
    const parts = fraction ? [{ type: "decimal", value: point }, { type: "fraction", value: fraction }] : [];

    let end = digits.length;
    for (let size = 3; digits.length >= groupedDigitsMin && end > size; end -= size, size = groupSize) {
      parts.unshift({ type: "group", value: group }, { type: "integer", value: digits.slice(end - size, end) });
    }
    parts.unshift({ type: "integer", value: digits.slice(0, end) });
    return parts;
  }

  /** @type {(shape: string, inner: Part[]) => Part[]} */
  function surround(shape, inner) {
    const parts = [];
    for (const part of (shapes[shape] ??= partsOf(shape, symbol))) {
      if (part.type === "#") parts.push(...inner);
      else parts.push({ type: part.type, value: part.value });
    }
    return parts;
  }

  /** @param {number | bigint | string} value */
  function formatToParts(value) {
    const number = Number(value);
    const isNegative = number < 0 || Object.is(number, -0);
    const isExact = typeof value !== "number" && /^-?\d+(\.\d+)?$/.test(String(value));
    if (!isExact && !Number.isFinite(number)) return notFinite(number);

    const decimal = decimalOf(isExact ? String(value).replace("-", "") : String(Math.abs(number)));
    if (options.style === "percent" && decimal.digits) decimal.point += 2;
    const rounded = scaled(decimal, isNegative);
    const { whole, fraction, shift, forms } = rounded;

    const isZero = whole === "0" && !Number(fraction);
    const isOne = whole === "1" && !Number(fraction);
    const form = (isOne && forms[fraction ? "1.0" : "1"]) || (shift > 0 && forms[plural(rounded)]) || forms.other;
    if (shift > 0 && whole.length > WORDED_DIGITS_MAX && Object.keys(forms).length > 1) throw unsupported(call, `${number} in words`);
    if (isOne && isNegative && shift > 0 && !itemOf(data.shapes, form[UNSIGNED]).includes("#") && options.signDisplay === "never") {
      throw unsupported(call, `${number} without a sign`);
    }

    const parts = surround(form[signOf(options.signDisplay, isNegative, isZero)], digitParts(rounded));
    return unit ? surround(unit[isOne && !fraction && shift === 0 ? 0 : 1], parts) : parts;
  }

  /** @param {number} number */
  function notFinite(number) {
    const isNaN = Number.isNaN(number);
    const shape = steps[0][1].other[signOf(options.signDisplay, number < 0, isNaN)];
    const parts = surround(shape, [isNaN ? { type: "nan", value: data.locales[locale].notANumber } : { type: "infinity", value: "∞" }]);

    // The space after a symbol can depend on the digit that follows.
    if (symbol && /currency=\|literal=.\|#/.test(itemOf(data.shapes, shape))) throw unsupported(call, `${number} as an amount`);
    return unit ? surround(unit[1], parts) : parts;
  }

  return {
    formatToParts,
    /** @param {number | bigint | string} value */
    format(value) {
      let text = "";
      for (const part of formatToParts(value)) text += part.value;
      return text;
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

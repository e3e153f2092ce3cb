// Intl.NumberFormat for decimal numbers, percentages and currencies.

import { checkOptions, data, localeOf, unsupported } from "./locales.js";

/** @import { Locales, Options } from "./locales.js" */

const DIGIT_OPTIONS = ["minimumFractionDigits", "maximumFractionDigits", "minimumIntegerDigits"];
const DIGITS_MAX = 20;

/**
 * @param {string} call
 * @param {Locales} locales
 * @param {Options} options
 */
export function numberFormat(call, locales, { style = "decimal", currency, useGrouping = "auto", ...options }) {
  checkOptions(call, options, DIGIT_OPTIONS);
  if (![true, false, "auto"].includes(useGrouping)) throw unsupported(call, `useGrouping ${useGrouping}`);

  const locale = localeOf(call, locales);
  const { numbers, group, point, groupedDigitsMin } = data.locales[locale];
  const pattern = numbers[style === "currency" ? currency?.toUpperCase() : style];
  if (!pattern) throw unsupported(call, style === "currency" ? `the currency ${currency}` : `the style ${style}`);

  const [usualMin, usualMax, positive, negative] = pattern.split("|");
  const min = options.minimumFractionDigits ?? Math.min(usualMin, options.maximumFractionDigits ?? usualMin);
  const max = options.maximumFractionDigits ?? Math.max(usualMax, min);
  if (!Number.isInteger(min) || !Number.isInteger(max) || min < 0 || min > max || max > DIGITS_MAX) {
    throw unsupported(call, `from ${min} to ${max} fraction digits`);
  }

  /** @param {string} magnitude */
  function digitsOf(magnitude) {
    const scaled = round(magnitude, style === "percent" ? max + 2 : max);
    const digits = scaled.padStart(max + Number(options.minimumIntegerDigits ?? 1), "0");

    let whole = digits.slice(0, digits.length - max);
    const fraction = digits.slice(whole.length).replace(/0+$/, "").padEnd(min, "0");
    if (useGrouping === true || (useGrouping && whole.length >= groupedDigitsMin)) {
      whole = whole.replace(/\B(?=(\d{3})+$)/g, group);
    }
    return fraction ? whole + point + fraction : whole;
  }

  return {
    /** @param {number | bigint | string} value */
    format(value) {
      const number = Number(value);
      const isExact = typeof value !== "number" && /^-?\d+(\.\d+)?$/.test(String(value));
      const shape = number < 0 || Object.is(number, -0) ? negative : positive;

      if (isExact) return shape.replace("#", digitsOf(String(value).replace("-", "")));
      if (Number.isFinite(number)) return shape.replace("#", digitsOf(String(Math.abs(number))));
      if (style === "currency" && shape.includes("\xa0#")) throw unsupported(call, `${number} as an amount`);
      return shape.replace("#", Number.isNaN(number) ? "NaN" : "∞");
    },
    resolvedOptions: () => ({ locale, style, currency, minimumFractionDigits: min, maximumFractionDigits: max }),
  };
}

/**
 * The digits of `decimal` times 10^scale. Intl rounds the decimal text and not the binary number, so 1.005 goes up.
 * @type {(decimal: string, scale: number) => string}
 */
function round(decimal, scale) {
  const [mantissa, exponent = "0"] = decimal.split("e");
  const [whole, fraction = ""] = mantissa.split(".");
  const length = whole.length + Number(exponent) + scale;
  if (length < 0) return "0";

  const digits = (whole + fraction).padEnd(length + 1, "0");
  return String(BigInt(digits.slice(0, length)) + (digits[length] >= "5" ? 1n : 0n));
}

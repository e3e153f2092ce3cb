// Rounds as Intl does: the decimal text and not the binary number, so 1.005 goes up.

import { choice, unsupported } from "./locales.js";

/** @import { Options } from "./locales.js" */
/** @typedef {{ digits: string, point: number }} Decimal The number 0.DIGITS times 10^point. No zero is at either end. */
/** @typedef {{ whole: string, fraction: string }} Rounded */

export const DIGIT_OPTIONS = [
  "minimumFractionDigits",
  "maximumFractionDigits",
  "minimumSignificantDigits",
  "maximumSignificantDigits",
];
const FRACTION_DIGITS_MAX = 20;
const SIGNIFICANT_DIGITS_MAX = 21;
const MODES = ["halfExpand", "halfEven", "halfTrunc", "halfCeil", "halfFloor", "expand", "trunc", "ceil", "floor"];

/** @type {(text: string) => Decimal} The text has no sign. */
export function decimalOf(text) {
  const power = text.indexOf("e");
  const mantissa = power < 0 ? text : text.slice(0, power);
  const dot = mantissa.indexOf(".");
  const length = (dot < 0 ? mantissa.length : dot) + (power < 0 ? 0 : Number(text.slice(power + 1)));
  const all = mantissa.replace(".", "");

  let start = 0;
  while (all[start] === "0") start++;
  const digits = withoutLastZeros(all.slice(start));
  return { digits, point: digits ? length - start : 1 };
}

/**
 * @param {string} call
 * @param {Options} options
 * @param {number} usualMin The style's fraction digits.
 * @param {number} usualMax
 */
export function rounding(call, options, usualMin, usualMax) {
  const mode = choice(call, options, "roundingMode", MODES);
  const strips = choice(call, options, "trailingZeroDisplay", ["auto", "stripIfInteger"]) !== "auto";
  const isSignificant = (options.minimumSignificantDigits ?? options.maximumSignificantDigits) !== undefined;
  const isShort = options.notation === "compact" && DIGIT_OPTIONS.every((name) => options[name] === undefined);

  const [min, max] = isSignificant
    ? rangeOf(call, "significant", options.minimumSignificantDigits ?? 1, options.maximumSignificantDigits ?? SIGNIFICANT_DIGITS_MAX)
    : fractionRange(call, options, usualMin, usualMax);

  /** @type {(decimal: Decimal, isNegative: boolean) => Rounded} */
  function round(decimal, isNegative) {
    const length = isSignificant ? max : isShort ? Math.max(decimal.point, 2) : decimal.point + max;
    const { digits, point } = shortened(decimal, length, mode, isNegative);

    const whole = point > 0 ? digits.slice(0, point).padEnd(point, "0") : "0";
    const fraction = point > 0 ? digits.slice(point) : "0".repeat(-point) + digits;
    if (isShort || (strips && !fraction)) return { whole, fraction };
    return { whole, fraction: fraction.padEnd(isSignificant ? min - point : min, "0") };
  }

  const kind = isSignificant ? "Significant" : "Fraction";
  return { round, resolved: isShort ? {} : { [`minimum${kind}Digits`]: min, [`maximum${kind}Digits`]: max } };
}

/** @type {(call: string, options: Options, usualMin: number, usualMax: number) => number[]} */
function fractionRange(call, options, usualMin, usualMax) {
  const min = options.minimumFractionDigits ?? Math.min(usualMin, options.maximumFractionDigits ?? usualMin);
  return rangeOf(call, "fraction", min, options.maximumFractionDigits ?? Math.max(usualMax, min));
}

/** @type {(call: string, kind: string, min: number, max: number) => number[]} */
function rangeOf(call, kind, min, max) {
  const [lowest, highest] = kind === "fraction" ? [0, FRACTION_DIGITS_MAX] : [1, SIGNIFICANT_DIGITS_MAX];
  if (Number.isInteger(min) && Number.isInteger(max) && lowest <= min && min <= max && max <= highest) return [min, max];

  throw unsupported(call, `from ${min} to ${max} ${kind} digits`, [`${lowest} to ${highest}`]);
}

/** @type {(decimal: Decimal, length: number, mode: string, isNegative: boolean) => Decimal} */
function shortened(decimal, length, mode, isNegative) {
  const { digits, point } = decimal;
  if (!digits || length >= digits.length) return decimal;

  const kept = digits.slice(0, Math.max(length, 0));
  const dropped = length < 0 ? "0" : digits.slice(length);
  if (!grows(mode, kept, dropped, isNegative)) return { digits: withoutLastZeros(kept), point: kept ? point : 1 };

  const next = String(BigInt(kept) + 1n);
  return { digits: withoutLastZeros(next), point: point - length + next.length };
}

/** @type {(mode: string, kept: string, dropped: string, isNegative: boolean) => boolean} */
function grows(mode, kept, dropped, isNegative) {
  if (mode === "halfExpand") return dropped >= "5";
  if (mode.startsWith("half") && dropped !== "5") return dropped > "5";

  const direction = mode.replace("half", "").toLowerCase();
  if (direction === "even") return Number(kept.at(-1)) % 2 === 1;
  return direction === "expand" || direction === (isNegative ? "floor" : "ceil");
}

/** @param {string} digits */
function withoutLastZeros(digits) {
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return digits.slice(0, end);
}

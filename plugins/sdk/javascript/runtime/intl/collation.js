// Intl.Collator for Latin letters. Texts compare by their letters, then by accents, and then by case (UTS 10).

import { checkOptions, data, localeOf, unsupported } from "./locales.js";

/** @import { Locales, Options } from "./locales.js" */

/** Sorting compares each text many times, so its key is kept. */
const KEPT_CHARACTERS_MAX = 1 << 15;
/** Stands for the weight that tells a ligature from its letters. */
const LIGATURE = "\uf8ff";
/** @type {Record<string, string>} Letters that Unicode does not decompose. */
const SPELLINGS = {
  ß: `s${LIGATURE}s`,
  æ: `a${LIGATURE}e`,
  œ: `o${LIGATURE}e`,
  ø: "o\u0338",
  ł: "l\u0335",
  đ: "d\u0335",
};
const { characters } = data.collation;
const marks = data.collation.marks + LIGATURE;

/**
 * @param {string} call
 * @param {Locales} locales
 * @param {Options} options
 */
export function collator(call, locales, { sensitivity = "variant", numeric = false, ...options }) {
  const locale = localeOf(call, locales);
  checkOptions(call, options, []);
  if (!/^(en|de|fr)/.test(locale)) throw unsupported(call, `the locale ${locale}`);
  if (!["base", "accent", "variant"].includes(sensitivity)) throw unsupported(call, `the sensitivity ${sensitivity}`);

  /** @type {Map<string, string>} */
  const kept = new Map();
  let keptCharacters = 0;

  /** @param {string} text */
  function keyOf(text) {
    const levels = weightsOf(call, text, numeric);
    const key = levels.slice(0, ["base", "accent", "variant"].indexOf(sensitivity) + 1).join("\0");

    keptCharacters += text.length;
    if (keptCharacters > KEPT_CHARACTERS_MAX) {
      kept.clear();
      keptCharacters = text.length;
    }
    kept.set(text, key);
    return key;
  }

  return {
    /** @type {(left: string, right: string) => number} */
    compare(left, right) {
      if (left === right) return 0;

      const leftKey = kept.get(left) ?? keyOf(String(left));
      const rightKey = kept.get(right) ?? keyOf(String(right));
      return Number(leftKey > rightKey) - Number(leftKey < rightKey);
    },
    resolvedOptions: () => ({ locale, sensitivity, numeric }),
  };
}

/** @type {(call: string, text: string, numeric: boolean) => string[]} */
function weightsOf(call, text, numeric) {
  /** @param {number} rank */
  const weight = (rank) => String.fromCharCode(rank + 2);
  const decomposed = text.normalize("NFD");
  let letters = "";
  let accents = "";
  let cases = "";

  for (const unit of numeric ? (decomposed.match(/\d+|./gsu) ?? []) : decomposed) {
    const lower = unit.toLowerCase();
    cases += lower === unit ? "a" : "b";

    if (numeric && /\d/.test(unit)) {
      const digits = unit.replace(/^0+/, "");
      letters += weight(characters.indexOf("0")) + weight(digits.length) + digits;
      accents += weight(-1);
      continue;
    }

    for (const character of SPELLINGS[lower] ?? lower) {
      const rank = characters.indexOf(character);
      const mark = marks.indexOf(character);
      if ((rank < 0 && mark < 0) || unit === LIGATURE) throw unsupported(call, `the character ${JSON.stringify(unit)}`);

      if (rank >= 0) letters += weight(rank);
      accents += weight(mark);
    }
  }
  return [letters, accents, cases];
}

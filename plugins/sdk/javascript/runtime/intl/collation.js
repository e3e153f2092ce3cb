// Intl.Collator for Latin letters. Texts compare by their letters, then by accents, and then by case (UTS 10).

import { checkOptions, data, localeOf, unsupported } from "./locales.js";

/** @import { Locales, Options } from "./locales.js" */

/** Sorting compares each text many times, so its key is kept. */
const KEPT_CHARACTERS_MAX = 1 << 15;
/** Stands for the weight that tells a ligature from its letters. */
const LIGATURE = "\uf8ff";
/** Stand for the weights that tell opening and closing quotation marks from straight ones. */
const QUOTES = "\uf8fd\uf8fe";
/** @type {Record<string, string>} Letters that Unicode does not decompose. */
const SPELLINGS = {
  ß: `s${LIGATURE}s`,
  æ: `a${LIGATURE}e`,
  œ: `o${LIGATURE}e`,
  ø: "o\u0338",
  ł: "l\u0335",
  đ: "d\u0335",
  "‘": `'${QUOTES[0]}`,
  "’": `'${QUOTES[1]}`,
  "“": `"${QUOTES[0]}`,
  "”": `"${QUOTES[1]}`,
};
/** These have no order of their own, except that French in Canada compares accents from the end. */
const LANGUAGES = ["en", "de", "fr", "id", "it", "ms", "nl", "pt"];
const { characters } = data.collation;
const marks = data.collation.marks + LIGATURE + QUOTES;

/**
 * @param {string} call
 * @param {Locales} locales
 * @param {Options} options
 */
export function collator(call, locales, { sensitivity = "variant", numeric = false, ...options }) {
  const locale = localeOf(call, locales);
  checkOptions(call, options, []);
  if (!LANGUAGES.includes(locale.slice(0, 2)) || locale === "fr-CA") throw unsupported(call, `the locale ${locale}`, LANGUAGES);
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
      if ((rank < 0 && mark < 0) || (LIGATURE + QUOTES).includes(unit)) throw unsupported(call, `the character ${JSON.stringify(unit)}`);

      if (rank >= 0) letters += weight(rank);
      accents += weight(mark);
    }
  }
  return [letters, accents, cases];
}

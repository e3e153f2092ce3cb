// Intl.Segmenter for graphemes, and for the words of languages that write spaces (UAX 29).

import { checkOptions, choice, localeOf, unsupported } from "./locales.js";

/** @import { Locales, Options } from "./locales.js" */

const LETTER = String.raw`(?=\p{L})[\p{sc=Latin}\p{sc=Greek}\p{sc=Cyrillic}]`;
/** The kind of each grapheme, as one character. Others need a dictionary or further rules. */
const KINDS = Object.entries({
  a: new RegExp(`^${LETTER}\\p{Mn}*$`, "u"),
  0: /^\d$/,
  _: /^_$/,
  " ": /^ $/,
  ".": /^[.'‘’]$/,
  ",": /^[,;]$/,
  ":": /^:$/,
  "!": /^(?:[\t\n\r!-~¡¿«»§°±×÷£¥€–—“”„…\xa0]|\r\n|\p{RI}{2}|(?!\p{Alphabetic})\p{Extended_Pictographic}.*)$/u,
});
const WORD = /(?:a(?:[.:](?=a))?|0(?:[.,](?=0))?|_)+| +|./g;

/** @type {(graphemesOf: (text: string) => Iterable<string>) => (call: string, locales: Locales, options: Options) => object} */
export const segmenterWith = (graphemesOf) => (call, locales, options) => {
  checkOptions(call, options, ["granularity"]);
  const locale = localeOf(call, locales);
  const granularity = choice(call, options, "granularity", ["grapheme", "word"]);

  return {
    /** @param {string} text */
    segment(text) {
      const input = String(text);
      const graphemes = [...graphemesOf(input)];
      const pieces = granularity === "word" ? wordsOf(call, graphemes) : graphemes.map((segment) => ({ segment }));

      let end = 0;
      const segments = pieces.map(({ segment, ...details }) => {
        end += segment.length;
        return { segment, index: end - segment.length, input, ...details };
      });
      return {
        [Symbol.iterator]: () => segments.values(),
        containing: (at = 0) => (at < input.length ? segments.findLast(({ index }) => index <= at) : undefined),
      };
    },
    resolvedOptions: () => ({ locale, granularity }),
  };
};

/** @type {(call: string, graphemes: string[]) => { segment: string, isWordLike: boolean }[]} */
function wordsOf(call, graphemes) {
  const kinds = graphemes.map((grapheme) => {
    const kind = KINDS.find(([, pattern]) => pattern.test(grapheme))?.[0];
    if (!kind) throw unsupported(call, `words with the character ${JSON.stringify(grapheme)}`, ["Latin, Greek and Cyrillic letters"]);
    return kind;
  });

  return [...kinds.join("").matchAll(WORD)].map(({ 0: word, index }) => ({
    segment: graphemes.slice(index, index + word.length).join(""),
    isWordLike: /[a0]|__/.test(word),
  }));
}

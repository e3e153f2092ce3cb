// For compiler/late.js.

export { splitGraphemes } from "unicode-segmenter/grapheme";

// Finds the characters that a browser would hide, merge or draw as boxes.

/** Bounds the elements of one text. The rest of it stays unmarked. */
const MARKS_MAX = 2000;

/** The joiners are left alone, because emoji and several scripts need them. */
const IN_LINE = /(^ +| {2,}| $|(?:(?! |\u200c|\u200d)[\p{Cc}\p{Cf}\p{Z}])+)/u;
/** A block shows its line feeds, tabs and inner spaces by itself. */
const IN_BLOCK = /(^ +|(?<! ) +$|[\t\n]$|(?:(?![ \t\n]|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Z}])+)/u;

const SHORT_ESCAPES: Record<string, string> = { " ": " ", "\0": "\\0", "\t": "\\t", "\n": "\\n", "\r": "\\r" };

/** The pieces with odd indexes need a mark. They are spaces, or escapes such as `\t` and `\u{a0}`. */
export function splitAtInvisible(text: string, isBlock: boolean): string[] {
  const pieces = text.split(isBlock ? IN_BLOCK : IN_LINE, 2 * MARKS_MAX);
  if (pieces.length % 2 === 0) pieces.push(text.slice(pieces.join("").length));

  return pieces.map((piece, index) => (index % 2 === 0 ? piece : Array.from(piece, escapeOf).join("")));
}

function escapeOf(char: string): string {
  return SHORT_ESCAPES[char] ?? `\\u{${char.codePointAt(0)?.toString(16)}}`;
}

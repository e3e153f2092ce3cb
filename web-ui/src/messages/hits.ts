// Finds the searched text in what is displayed. Like the server, it ignores case.

/** How many characters an excerpt keeps before the hit. */
const CONTEXT_CHARS = 8;

/** Matches `text` literally. `String.split` with it puts the hits at odd indexes. */
export function hitPattern(text: string | undefined): RegExp | null {
  return text === undefined ? null : new RegExp(`(${text.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")})`, "iu");
}

/** Drops the start of the text if the first hit would otherwise end beyond `visibleChars`. */
export function excerpt(text: string, hit: RegExp | null, visibleChars: number): string {
  const match = hit?.exec(text);
  if (!match || match.index <= CONTEXT_CHARS || match.index + match[0].length <= visibleChars) return text;
  return `…${text.slice(match.index - CONTEXT_CHARS)}`;
}

// Keeps the line ends of a text while it is edited in a text area, which turns each CR and CR LF into LF.

const LINE_END = /\r\n?|\n/g;

/** The text as a text area holds it. */
export function withLineFeeds(text: string): string {
  return text.replace(LINE_END, "\n");
}

/**
 * Applies one edit to `stored`. `typed` is the text area's value after it, and `caret` is where the edit ends in there.
 * Without the caret, it would be open which of two adjacent line ends was deleted.
 */
export function editedText(stored: string, typed: string, caret: number): string {
  const shown = withLineFeeds(stored);
  const shared = Math.min(shown.length, typed.length);

  let head = 0;
  const headMax = shared - (typed.length - caret);
  while (head < headMax && shown[head] === typed[head]) head += 1;

  let tail = 0;
  while (head + tail < shared && shown.at(-1 - tail) === typed.at(-1 - tail)) tail += 1;

  // A replaced passage passes its line ends on to the new one, in their order.
  const ends: string[] = stored.match(LINE_END) ?? [];
  const tailCount = lineFeedCount(typed.slice(typed.length - tail));
  const tailEnds = ends.splice(ends.length - tailCount);
  const firstOfTail = lineFeedCount(typed) - tailCount;

  let text = "";
  let previousEnd = "";
  for (const [index, line] of typed.split("\n").entries()) {
    const end = index < firstOfTail ? (ends[index] ?? "\n") : (tailEnds[index - firstOfTail] ?? "");
    // An LF right after a CR would merge with it, and the empty line between them would vanish.
    const wouldMerge = previousEnd === "\r" && line === "" && end === "\n";
    previousEnd = wouldMerge ? "\r" : end;
    text += line + previousEnd;
  }
  return text;
}

function lineFeedCount(text: string): number {
  return text.split("\n").length - 1;
}

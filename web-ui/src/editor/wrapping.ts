// Wraps long lines, and continues each a little to the right of its start.
import { Decoration, EditorView } from "@codemirror/view";

const EXTRA_COLUMNS = 2;
const COLUMNS_MAX = 24;

const HANGING = Array.from({ length: COLUMNS_MAX + 1 }, (_, columns) => Decoration.line({ attributes: { style: `--hanging: ${columns}ch` } }));

const hangingIndentation = EditorView.decorations.compute(["doc"], ({ doc }) => {
  const ranges = [];

  for (let number = 1; number <= doc.lines; number++) {
    const { from, text } = doc.line(number);
    const decoration = HANGING[Math.min(text.search(/[^ ]|$/) + EXTRA_COLUMNS, COLUMNS_MAX)];
    if (decoration !== undefined) ranges.push(decoration.range(from));
  }
  return Decoration.set(ranges);
});

export const wrapping = [EditorView.lineWrapping, hangingIndentation];

// Indents code that is pasted or dropped into a pipeline, so that it stays in its block.
import { type ChangeSpec, EditorState, type Text } from "@codemirror/state";
import { isCode, placeAfter } from "./outline";

const EVENTS = ["input.paste", "input.drop", "move.drop"];
const INDENT_COLUMNS = 2;

/** A member of a JavaScript object has an arrow, or ends with a comma or an open bracket. */
const YAML_START = /^\s*(#( |$)|-( |--|$)|[\w-]+:(?!.*(=>|[,;{([]\s*(\/\/.*)?$))( |$))/;
const STEP_OR_TOP_FIELD = /^( *- \w+:|\w+: [^,;{(]*$)/;

const marginOf = (line: string) => line.slice(0, line.search(/\S|$/));
const spacesOf = (line: string) => line.search(/[^ ]|$/);
const hasContent = (line: string) => line.trim() !== "";

export const indentPastedCode = EditorState.transactionFilter.of((transaction) => {
  if (!EVENTS.some((event) => transaction.isUserEvent(event))) return transaction;

  const { startState, newDoc } = transaction;
  const changes: ChangeSpec[] = [];

  transaction.changes.iterChangedRanges((_, oldEnd, from, to) => {
    const restMargin = marginOf(startState.sliceDoc(startState.doc.lineAt(oldEnd).from, oldEnd));
    changes.push(indentation(newDoc, from, to, restMargin));
  });
  return [transaction, { changes, sequential: true }];
});

/** The pasted text is between `from` and `to`. `restMargin` is the indentation that it has taken from the text after it. */
function indentation(doc: Text, from: number, to: number, restMargin: string): ChangeSpec[] {
  const block = blockAround(doc, from, to);
  const lines = doc.sliceString(from, to).split("\n");
  if (block === null || !lines.some(hasContent) || isYaml(lines, block.margin)) return [];

  const start = doc.lineAt(from);
  const prefix = doc.sliceString(start.from, from);
  if (lines.length === 1 && hasContent(prefix)) return [];

  const margins = marginsFor(lines, prefix, block);
  const changes: ChangeSpec[] = [];

  for (const [index, text] of lines.entries()) {
    if (!hasContent(text)) continue;

    const line = doc.line(start.number + index);
    if (index > 0 || !hasContent(prefix)) {
      changes.push({ from: line.from, to: line.from + marginOf(line.text).length, insert: margins[index] });
    } else if (block.isAtStart) {
      changes.push({ from, to: from + marginOf(text).length, insert: `\n${margins[index]}` });
    }
  }

  const last = doc.lineAt(to);
  if (!hasContent(lines.at(-1) ?? "") && hasContent(last.text)) changes.push({ from: last.from, to, insert: restMargin });
  return changes;
}

interface Block {
  /** The number of spaces that each line needs. */
  margin: number;
  /** No code is before the pasted text. */
  isAtStart: boolean;
}

function blockAround(doc: Text, from: number, to: number): Block | null {
  const { path, value, column } = placeAfter(doc.sliceString(0, from).trimEnd());
  if (!isCode(path) || !value?.startsWith("|")) return null;

  const above = value.split("\n").slice(1).find(hasContent);
  if (above !== undefined) return { margin: spacesOf(above), isAtStart: false };

  // The code below must not end up with less indentation than the first line.
  const below = doc.sliceString(doc.lineAt(to).to).split("\n").find(hasContent) ?? "";
  return { margin: spacesOf(below) === column + 1 ? column + 1 : column + INDENT_COLUMNS, isAtStart: true };
}

/** A piece of a pipeline can also begin within its code. */
function isYaml(lines: string[], margin: number): boolean {
  const [first = "", ...others] = lines.filter(hasContent);
  return YAML_START.test(first) || STEP_OR_TOP_FIELD.test(others.find((line) => spacesOf(line) < margin) ?? "");
}

/** Tabs are kept after the block's spaces, because they could be part of a template literal. */
function marginsFor(lines: string[], prefix: string, { margin, isAtStart }: Block): string[] {
  const base = isAtStart || spacesOf(prefix) < margin ? " ".repeat(margin) : marginOf(prefix);
  const common = lines.filter(hasContent).reduce((least, line) => Math.min(least, marginOf(line).length), Infinity);
  const first = lines.findIndex(hasContent);

  // Lines that were copied from a block fit as they are, but the selection may have left out the margin of the first.
  const fits = (line: string) => !hasContent(line) || spacesOf(line) >= margin;
  const isFromBlock = lines.slice(1).every(fits) && (common === 0 || (prefix === "" && common >= margin && !isAtStart));

  return lines.map((line, index) => {
    if (isAtStart && index === first) return base;
    return isFromBlock && fits(line) ? marginOf(line) : base + marginOf(line).slice(common);
  });
}

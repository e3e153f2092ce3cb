// Compares two texts line by line.

export interface Line {
  kind: "same" | "removed" | "added";
  text: string;
}

/** Stands for unchanged lines that are left out. */
export interface Gap {
  kind: "gap";
  count: number;
}

/** The size of the comparison table. Above it, all lines between the first and the last change count as replaced. */
const CELLS_MAX = 16_000_000;

export function diffLines(before: string, after: string): Line[] {
  const [old, now] = [before.split("\n"), after.split("\n")];
  const shorter = Math.min(old.length, now.length);
  let head = 0;
  while (head < shorter && old[head] === now[head]) head += 1;
  let tail = 0;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail += 1;
  const middle = changes(old.slice(head, old.length - tail), now.slice(head, now.length - tail));
  return [...linesOf("same", old.slice(0, head)), ...middle, ...linesOf("same", old.slice(old.length - tail))];
}

function linesOf(kind: Line["kind"], texts: string[]): Line[] {
  return texts.map((text) => ({ kind, text }));
}

/** Keeps a longest common subsequence. */
function changes(old: string[], now: string[]): Line[] {
  const width = now.length + 1;
  if ((old.length + 1) * width > CELLS_MAX) return [...linesOf("removed", old), ...linesOf("added", now)];
  // The number of lines that old[row..] and now[column..] have in common.
  const table = new Uint16Array((old.length + 1) * width);
  const common = (row: number, column: number) => table[row * width + column] ?? 0;
  for (let row = old.length - 1; row >= 0; row -= 1) {
    for (let column = now.length - 1; column >= 0; column -= 1) {
      table[row * width + column] =
        old[row] === now[column] ? common(row + 1, column + 1) + 1 : Math.max(common(row + 1, column), common(row, column + 1));
    }
  }
  const lines: Line[] = [];
  let [row, column] = [0, 0];
  while (row < old.length && column < now.length) {
    const kind = old[row] === now[column] ? "same" : common(row + 1, column) >= common(row, column + 1) ? "removed" : "added";
    lines.push({ kind, text: (kind === "added" ? now[column] : old[row]) ?? "" });
    if (kind !== "added") row += 1;
    if (kind !== "removed") column += 1;
  }
  return [...lines, ...linesOf("removed", old.slice(row)), ...linesOf("added", now.slice(column))];
}

/** Leaves out the unchanged lines that are more than `context` lines away from a change. */
export function folded(lines: Line[], context: number): (Line | Gap)[] {
  const shown: (Line | Gap)[] = [];
  for (const [index, line] of lines.entries()) {
    const last = shown.at(-1);
    if (lines.slice(Math.max(0, index - context), index + context + 1).some(({ kind }) => kind !== "same")) shown.push(line);
    else if (last?.kind === "gap") last.count += 1;
    else shown.push({ kind: "gap", count: 1 });
  }
  return shown;
}

// Finds the cursor's place in a pipeline from the text before it.
//
// The syntax tree cannot tell: a key without its colon yet is parsed as a value, and an empty line belongs to no block.

/** Keys, and indexes of lists. */
export type YamlPath = (string | number)[];

export interface YamlPlace {
  path: YamlPath;
  /** The value at `path` so far. Null where a key below `path` can start. */
  value: string | null;
  /** The column of the innermost key or dash outside brackets, from 0. */
  column: number;
}

interface Level {
  segment: string | number;
  column: number;
}

const LINE = /^( *)(- +)?(?:("[^"]*"|'[^']*'|[^\s"'{[#:][^:]*):(?: +|$))?(.*)$/s;
const FLOW_TOKEN = /"(?:[^"\\]|\\.)*"?|'[^']*'?|[{}[\],:]/g;

export function placeAfter(text: string): YamlPlace {
  const lines = text.split("\n");
  const levels: Level[] = [];
  const column = () => levels.at(-1)?.column ?? -1;
  let value: string | null = null;

  for (const [index, line] of lines.entries()) {
    const [, spaces = "", dash = "", key, rest = ""] = LINE.exec(line) ?? [];
    const isLast = index === lines.length - 1;
    const isEmpty = !isLast && /^\s*(#|$)/.test(line);

    if (value !== null && (isEmpty || spaces.length > column())) {
      value += `\n${line}`;
      continue;
    }
    if (isEmpty) continue;

    enterLine(levels, spaces.length, dash !== "");
    if (key !== undefined) levels.push({ segment: unquoted(key), column: spaces.length + dash.length });

    const startsValue = key === undefined ? /^[{[]/.test(rest) : isLast || /^[^#]/.test(rest);
    value = startsValue ? rest : null;
  }

  const place = { path: levels.map(({ segment }) => segment), value, column: column() };
  return withinPipeline(value !== null && /^[{[]/.test(value) ? placeInBrackets(place, value) : place);
}

/** A field of a `map` can also have the name `code`. */
export function isCode(path: YamlPath): boolean {
  return /^steps\.\d+\.(script|(script|aggregate|join|wasm)\.code)$/.test(path.join("."));
}

/** A whole file has its pipeline below `pipelines` and a name. */
function withinPipeline(place: YamlPlace): YamlPlace {
  const { path } = place;
  return path[0] === "pipelines" && path.length > 1 ? { ...place, path: path.slice(2) } : place;
}

function enterLine(levels: Level[], column: number, isItem: boolean): void {
  while ((levels.at(-1)?.column ?? -1) > column) levels.pop();

  // A list can be in the same column as its key.
  const last = levels.at(-1);
  if (!isItem) {
    while (levels.at(-1)?.column === column) levels.pop();
  } else if (last?.column === column && typeof last.segment === "number") {
    last.segment += 1;
  } else {
    levels.push({ segment: 0, column });
  }
}

function placeInBrackets(outer: YamlPlace, text: string): YamlPlace {
  // Null stands for a mapping that waits for a key.
  const open: (string | number | null)[] = [];
  let start = 0;

  for (const { 0: token, index } of text.matchAll(FLOW_TOKEN)) {
    const inner = open.at(-1);
    if (token === "{") open.push(null);
    else if (token === "[") open.push(0);
    else if (token === "}" || token === "]") open.pop();
    else if (token === ",") open.splice(-1, 1, typeof inner === "number" ? inner + 1 : null);
    else if (token === ":" && inner === null) open.splice(-1, 1, unquoted(text.slice(start, index)));
    else continue;

    start = index + 1;
  }

  const path = [...outer.path, ...open.filter((segment) => segment !== null)];
  return { ...outer, path, value: open.at(-1) === null ? null : text.slice(start).trimStart() };
}

function unquoted(key: string): string {
  return key.trim().replace(/^["']|["']$/g, "");
}

// Splits and formats JSON without converting numbers, so 2^63-1 and 0.10 keep their digits. The input is expected to be
// valid JSON; a broken structure throws SyntaxError.

/** The index just after the value that starts at `from`. */
function endOfValue(text: string, from: number): number {
  const first = text[from];
  if (first === '"') return endOfString(text, from);
  if (first !== "{" && first !== "[") return endOfLiteral(text, from);
  let depth = 0;
  for (let at = from; at < text.length; at += 1) {
    const char = text[at];
    if (char === '"') at = endOfString(text, at) - 1;
    else if (char === "{" || char === "[") depth += 1;
    else if (char === "}" || char === "]") {
      depth -= 1;
      if (depth === 0) return at + 1;
    }
  }
  throw new SyntaxError("the JSON ends inside an object or array");
}

function endOfString(text: string, from: number): number {
  for (let at = from + 1; at < text.length; at += 1) {
    if (text[at] === "\\") at += 1;
    else if (text[at] === '"') return at + 1;
  }
  throw new SyntaxError("the JSON ends inside a string");
}

const LITERAL = /[-+.0-9A-Za-z]+/y;

function endOfLiteral(text: string, from: number): number {
  LITERAL.lastIndex = from;
  if (!LITERAL.test(text)) throw new SyntaxError(`expected a JSON value at ${from}`);
  return LITERAL.lastIndex;
}

function skipWhitespace(text: string, from: number): number {
  let at = from;
  while (at < text.length && " \n\r\t".includes(text.charAt(at))) at += 1;
  return at;
}

/** Visits each item of an object or array. `take` receives the item's start index and returns its end index. */
function items(text: string, open: "{" | "[", take: (from: number) => number): void {
  let at = skipWhitespace(text, 0);
  const close = open === "{" ? "}" : "]";
  if (text[at] !== open) throw new SyntaxError(`the JSON does not begin with ${open}`);
  at = skipWhitespace(text, at + 1);
  if (text[at] === close) return;
  for (;;) {
    at = skipWhitespace(text, take(at));
    if (text[at] === close) return;
    if (text[at] !== ",") throw new SyntaxError(`expected a comma at ${at}`);
    at = skipWhitespace(text, at + 1);
  }
}

/** The text of each member by name. For duplicate names, the last one wins. */
export function members(text: string): Map<string, string> {
  const found = new Map<string, string>();
  items(text, "{", (from) => {
    if (text[from] !== '"') throw new SyntaxError(`expected a name at ${from}`);
    const nameEnd = endOfString(text, from);
    const colon = skipWhitespace(text, nameEnd);
    if (text[colon] !== ":") throw new SyntaxError(`expected a colon at ${colon}`);
    const begin = skipWhitespace(text, colon + 1);
    const end = endOfValue(text, begin);
    found.set(stringOf(text.slice(from, nameEnd)) ?? "", text.slice(begin, end));
    return end;
  });
  return found;
}

/** The text of each of an array's elements. */
export function elements(text: string): string[] {
  const found: string[] = [];
  items(text, "[", (from) => {
    const end = endOfValue(text, from);
    found.push(text.slice(from, end));
    return end;
  });
  return found;
}

/** Decodes a JSON string. Returns null for any other value. */
export function stringOf(text: string | undefined): string | null {
  if (!text?.startsWith('"')) return null;
  return JSON.parse(text) as string;
}

/** Parses a safe integer, such as an offset. Throws RangeError otherwise. */
export function integerOf(text: string | undefined, what: string): number {
  const number = text !== undefined && /^-?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(number)) throw new RangeError(`${what} is ${text ?? "absent"}, which is not an integer below 2^53`);
  return number;
}

/** The parser's error message, or null if the text is valid JSON. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Matches one JSON token. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[-+.0-9A-Za-z]+|[{}[\],:]/gs;

/** Without a limit, the indentation of deeply nested arrays would grow with the square of their size. */
const INDENT_LEVELS_MAX = 20;

/** Adds line breaks and indentation. */
export function pretty(text: string): string {
  let out = "";
  let depth = 0;
  let before = "";
  const line = () => `\n${"  ".repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "}" || token === "]") {
      depth -= 1;
      if (before !== "{" && before !== "[") out += line();
    } else if (before === "{" || before === "[" || before === ",") out += line();
    out += token === ":" ? ": " : token;
    if (token === "{" || token === "[") depth += 1;
    before = token;
  }
  return out;
}

export interface Span {
  kind: "name" | "string" | "literal" | "punctuation";
  text: string;
}

const SPAN = /("[^"\\]*(?:\\.?[^"\\]*)*"?)|([-+.\w]+)|[^-+.\w"]+/gs;

/** Splits the output of `pretty` for syntax coloring. The text may be cut off anywhere. */
export function spans(text: string): Span[] {
  return Array.from(text.matchAll(SPAN), ({ 0: span, 1: string, 2: literal, index }) => {
    if (string !== undefined) return { kind: text[index + span.length] === ":" ? "name" : "string", text: span };
    return { kind: literal === undefined ? "punctuation" : "literal", text: span };
  });
}

const UNBROKEN = /((?:"(?:[^"\\]|\\.)*"|[^\s,"])+,?)/;
/** Each part becomes an element, so a longer text stays whole. */
const WRAPPING_CHARS_MAX = 2000;

/** Splits any text at the commas and spaces outside its strings. The parts with odd indexes should each stay on one line. */
export function wrappingParts(text: string): string[] {
  return text.length > WRAPPING_CHARS_MAX ? [text] : text.split(UNBROKEN);
}

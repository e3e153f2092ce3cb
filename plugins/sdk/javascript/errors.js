// Describes exceptions by the lines of the plugin's own source. Frames of the SDK and of libraries are left out.

/**
 * @typedef {object} Position
 * @property {string} file
 * @property {number} line
 * @property {number} [column]
 * @property {string} code An excerpt of that line.
 */
/** @typedef {Position & { name: string }} Frame */
/** @typedef {(file: string, line: number, column: number) => Position | undefined} Locator */

const FRAMES_MAX = 8;
const KEPT_STACKS_MAX = 64;
const EXCERPT_LENGTH_MAX = 120;
const SEARCHED_LINES_MAX = 16;
const NOT_DESTRUCTURED = "Cannot convert undefined or null to object";
const BIGINT_ADVICE = "a JSON integer beyond 2^53 is a BigInt; Number(value) rounds it";
const BYTES_ADVICE = "keys and values are bytes; toText(bytes) from \"millstream\" converts them to text";
/** The `record` of a script step has text and parsed JSON instead. */
const CALL_ON_BYTES = /\b(?:(?:row|left|right|window|firing|timer)\??\.(?:key|value)|bytes)\??\.(\w+)\(/g;
const FRAME = /^ {4}at (.*) \(([^()]+):(\d+):(\d+)\)$/;

/** @type {Locator} */
let locate = () => undefined;
/** @type {Map<string, Frame[]>} A validator can reject every row of a call, usually in the same few places. */
const framesByStack = new Map();

/** @param {Locator} locator Finds the source of a position that the engine reports. */
export function locateWith(locator) {
  locate = locator;
}

/**
 * The reason of a rejection. A plain Error is the plugin's own verdict, so its type is left out.
 * @param {unknown} error
 */
export function reason(error) {
  const text = report(error);
  return error instanceof Error && text.startsWith("Error: ") ? text.slice("Error: ".length) : text;
}

/**
 * The type and the message, and then a line for each frame.
 * @param {unknown} error
 */
export function report(error, frames = framesOf(error)) {
  const lines = frames.map(({ name, file, line, column }) => {
    const position = column ? `${file}:${line}:${column}` : `${file}:${line}`;
    // Such names come from the engine and from the SDK.
    return name.startsWith("<") || name === "$_$" ? `    at ${position}` : `    at ${name} (${position})`;
  });

  // QuickJS does not say what it has tried to call.
  const text = textOf(error);
  if (text === "TypeError: not a function" && frames.length > 0) {
    if (takesBytesForText(frames[0].code)) lines.unshift(`    ${BYTES_ADVICE}`);
    lines.unshift(`    in ${frames[0].code}`);
  }
  if (/^TypeError: cannot convert bigint to number/i.test(text)) lines.unshift(`    ${BIGINT_ADVICE}`);

  return [text, ...lines].join("\n").toWellFormed();
}

/** @param {string} code */
function takesBytesForText(code) {
  const methods = Array.from(code.matchAll(CALL_ON_BYTES), (call) => call[1]);
  return methods.some((method) => method in String.prototype && !(method in Uint8Array.prototype));
}

/**
 * The innermost frame comes first.
 * @param {unknown} error
 * @returns {Frame[]}
 */
export function framesOf(error) {
  if (!(error instanceof Error)) return [];

  // The first line of a stack can be a position in a JSON text.
  const stack = String(error.stack);
  const isInText = stack.startsWith("    at <input>:");
  const key = `${error.message === NOT_DESTRUCTURED}${isInText ? stack.slice(stack.indexOf("\n")) : stack}`;

  const frames = framesByStack.get(key) ?? readFrames(error);
  if (framesByStack.size === KEPT_STACKS_MAX) framesByStack.clear();
  framesByStack.set(key, frames);
  return frames;
}

/** @param {Error} error */
function readFrames(error) {
  const frames = [];
  for (const [depth, text] of String(error.stack).split("\n").entries()) {
    const [, name, file, line, column] = FRAME.exec(text) ?? [];
    // The stack of an error of the plugin's own class begins in that class's constructor.
    if (!file || name === error.constructor.name) continue;

    const find = depth === 0 && error.message === NOT_DESTRUCTURED ? locateDestructuring : locate;
    const position = find(file, Number(line), Number(column));
    if (position) frames.push({ name, ...position });
    if (frames.length === FRAMES_MAX) break;
  }
  return frames;
}

/**
 * QuickJS gives `const { a } = null` no position of its own, but that of the last expression before it.
 * @type {Locator}
 */
function locateDestructuring(file, line, column) {
  const reported = locate(file, line, column);
  if (reported && /.\b(const|let|var)\s*\{|[(,]\s*\{.*\}.*\).*(=>|\{$)/.test(reported.code)) return reported;

  for (let next = line + 1; next <= line + SEARCHED_LINES_MAX; next++) {
    const position = locate(file, next, 1);
    if (position && /\b(const|let|var)\s*\{/.test(position.code)) return position;
  }
  return reported;
}

/** @param {unknown} error Anything can be thrown. */
function textOf(error) {
  try {
    const text = String(error);
    return text === "[object Object]" ? JSON.stringify(error) : text;
  } catch {
    return "an exception that cannot be converted to text";
  }
}

/**
 * Returns a function that throws when it is called, also with `new`.
 * @param {string} name
 * @param {string} [advice]
 */
export function unavailable(name, advice) {
  return function () {
    throw new Error(`${name} is not available in a plugin${advice ? `; ${advice}` : ""}`);
  };
}

/** @param {string} line */
export function excerpt(line) {
  return line.trim().slice(0, EXCERPT_LENGTH_MAX);
}

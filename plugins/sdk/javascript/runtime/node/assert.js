// `node:assert`. A generated message shows objects on one line, and has no source text.

import { inspect } from "../inspect.js";
import { isDeepEqual, isDeepStrictEqual, isLooselyEqual } from "./equality.js";

/** @typedef {string | Error | undefined} Message */
/** @typedef {(actual: any, expected: any) => any} Comparison */

/** Node shows two values on one line up to this length, and marks their first difference below that one. */
const SHORT_LENGTH_MAX = 12;
const MARKED_LENGTH_END = 80;

class AssertionError extends Error {
  /** @param {{ message?: string, actual?: unknown, expected?: unknown, operator?: string }} details */
  constructor({ message, actual, expected, operator }) {
    super(message ?? `${inspect(actual)} ${operator} ${inspect(expected)}`);
    Object.assign(this, { generatedMessage: !message, code: "ERR_ASSERTION", actual, expected, operator });
  }
}
Object.defineProperty(AssertionError.prototype, "name", { value: "AssertionError", writable: true, configurable: true });

/** @type {(message: Message, generated: string, operator: string, actual?: unknown, expected?: unknown) => never} */
function raise(message, generated, operator, actual, expected) {
  if (message instanceof Error) throw message;

  const error = new AssertionError({ message: message ?? generated, actual, expected, operator });
  throw Object.assign(error, { generatedMessage: !message });
}

/** @type {(operator: string, holds: Comparison, describe: Comparison) => (actual: any, expected: any, message?: Message) => void} */
function assertion(operator, holds, describe) {
  return (actual, expected, message) => {
    if (!holds(actual, expected)) raise(message, describe(inspect(actual), inspect(expected)), operator, actual, expected);
  };
}

/** @type {(holds: Comparison) => Comparison} */
const not = (holds) => (actual, expected) => !holds(actual, expected);
/** @type {Comparison} */
const isLooselyDeepEqual = (actual, expected) => isDeepEqual(actual, expected, false);

/** @type {(operator: string, holds: Comparison, relation: string) => ReturnType<typeof assertion>} The message only replaces the heading. */
function equality(operator, holds, relation) {
  return (actual, expected, message) => {
    if (holds(actual, expected)) return;

    const details = difference(inspect(actual), inspect(expected));
    const own = typeof message === "string" && message ? message + details : message;
    raise(own, `Expected values to be strictly ${relation}:${details}`, operator, actual, expected);
  };
}

/** @type {(actual: string, expected: string) => string} */
function difference(actual, expected) {
  const length = actual.length + expected.length;
  const areZeros = [actual, expected].every((text) => text === "0" || text === "-0");
  if (length <= SHORT_LENGTH_MAX && !areZeros) return `\n\n${actual} !== ${expected}\n`;

  const same = length < MARKED_LENGTH_END ? `${actual} `.split("").findIndex((unit, index) => unit !== expected[index]) : 0;
  return `\n+ actual - expected\n\n+ ${actual}\n- ${expected}${same > 2 ? `\n  ${" ".repeat(same)}^` : ""}`;
}

/** @type {(relation: string) => Comparison} */
const sameness = (relation) => (actual) => `Expected "actual" ${relation} to:${actual.length > 5 ? "\n\n" : " "}${actual}`;

/** @type {(error: any, expected: any) => boolean} */
function matches(error, expected) {
  if (expected instanceof RegExp) return expected.test(String(error));
  if (typeof expected === "function") {
    if (expected.prototype && error instanceof expected) return true;
    return expected !== Error && !(expected.prototype instanceof Error) && expected(error) === true;
  }

  const names = [...Object.keys(expected), ...(expected instanceof Error ? ["name", "message"] : [])];
  return names.every((name) => {
    const isPattern = expected[name] instanceof RegExp && typeof error?.[name] === "string";
    return isPattern ? expected[name].test(error[name]) : isDeepStrictEqual(error?.[name], expected[name]);
  });
}

/** @type {(value: unknown, message?: Message) => void} */
function ok(value, message) {
  if (!value) raise(message, "The expression evaluated to a falsy value", "==", value, true);
}

const members = {
  AssertionError,
  ok,
  equal: assertion("==", isLooselyEqual, (actual, expected) => `${actual} == ${expected}`),
  notEqual: assertion("!=", not(isLooselyEqual), (actual, expected) => `${actual} != ${expected}`),
  strictEqual: equality("strictEqual", Object.is, "equal"),
  notStrictEqual: assertion("notStrictEqual", not(Object.is), sameness("to be strictly unequal")),
  deepEqual: assertion("deepEqual", isLooselyDeepEqual, (actual, expected) => {
    return `Expected values to be loosely deep-equal:\n\n${actual}\n\nshould loosely deep-equal\n\n${expected}`;
  }),
  notDeepEqual: assertion("notDeepEqual", not(isLooselyDeepEqual), sameness("not to be loosely deep-equal")),
  deepStrictEqual: equality("deepStrictEqual", isDeepStrictEqual, "deep-equal"),
  notDeepStrictEqual: assertion("notDeepStrictEqual", not(isDeepStrictEqual), sameness("not to be strictly deep-equal")),
  match: assertion(
    "match",
    (text, pattern) => typeof text === "string" && pattern.test(text),
    (text, pattern) => `The input did not match the regular expression ${pattern}. Input:\n\n${text}\n`,
  ),
  doesNotMatch: assertion(
    "doesNotMatch",
    (text, pattern) => typeof text === "string" && !pattern.test(text),
    (text, pattern) => `The input was expected to not match the regular expression ${pattern}. Input:\n\n${text}\n`,
  ),
  /** @param {Message} message */
  fail: (message) => raise(message, "Failed", "fail"),

  /** @param {any} value */
  ifError(value) {
    if (value === null || value === undefined) return;
    raise(undefined, `ifError got unwanted exception: ${value.message || inspect(value)}`, "ifError", value, null);
  },

  /** @type {(action: () => unknown, expected?: any, message?: string) => void} */
  throws(action, expected, message) {
    if (typeof expected === "string") return members.throws(action, undefined, expected);

    try {
      action();
    } catch (error) {
      if (!expected || matches(error, expected)) return;
      raise(message, `The error does not match ${inspect(expected)}: ${error}`, "throws", error, expected);
    }
    const name = expected?.name ? ` (${expected.name})` : "";
    raise(undefined, `Missing expected exception${name}${message ? `: ${message}` : "."}`, "throws", undefined, expected);
  },

  /** @type {(action: () => unknown, expected?: any, message?: string) => void} */
  doesNotThrow(action, expected, message) {
    if (typeof expected === "string") return members.doesNotThrow(action, undefined, expected);

    try {
      action();
    } catch (/** @type {any} */ error) {
      if (expected && !matches(error, expected)) throw error;
      const text = `Got unwanted exception${message ? `: ${message}` : "."}\nActual message: "${error?.message}"`;
      raise(undefined, text, "doesNotThrow", error, expected);
    }
  },
};

export const strict = Object.assign(ok.bind(undefined), members, {
  equal: members.strictEqual,
  notEqual: members.notStrictEqual,
  deepEqual: members.deepStrictEqual,
  notDeepEqual: members.notDeepStrictEqual,
});
export const assert = Object.assign(ok, members, { strict });
Object.assign(strict, { strict });

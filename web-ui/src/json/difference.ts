// Compares two JSON texts by their meaning. Numbers are compared by their digits, so none is rounded.
import { elements, members, stringOf } from "./text";

const DEPTH_MAX = 128;
const SHOWN_CHARS_MAX = 60;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i;

/** Describes the first difference between two valid, trimmed texts, or returns null. `path` is the name of the whole value. */
export function firstDifference(before: string, after: string, path: string, depth = 0): string | null {
  if (canonical(before) === canonical(after)) return null;

  const areSameContainers = before[0] === after[0] && /^[{[]/.test(before);
  if (!areSameContainers || depth === DEPTH_MAX) return `${path} changes from ${shown(before)} to ${shown(after)}`;

  const remaining = childrenOf(after);
  for (const [step, child] of childrenOf(before)) {
    const other = remaining.get(step);
    const difference = other === undefined ? `${path}${step} is lost` : firstDifference(child, other, path + step, depth + 1);
    if (difference !== null) return difference;

    remaining.delete(step);
  }

  const [added] = remaining.keys();
  return added === undefined ? null : `${path}${added} is added`;
}

function childrenOf(text: string): Map<string, string> {
  if (text.startsWith("[")) return new Map(elements(text).map((element, index) => [`[${index}]`, element]));
  return new Map(Array.from(members(text), ([name, member]) => [`.${name}`, member]));
}

/** One spelling for each string and each number. */
function canonical(text: string): string {
  if (text.startsWith('"')) return JSON.stringify(stringOf(text));

  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return text;

  const digits = /[1-9](\d*[1-9])?/.exec(whole + fraction);
  return digits === null ? "0" : `${sign}0.${digits[0]}e${BigInt(exponent) + BigInt(whole.length - digits.index)}`;
}

function shown(text: string): string {
  return text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text;
}

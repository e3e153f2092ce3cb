// Deep equality, as `node:assert` and `util.isDeepStrictEqual` define it.

/* oxlint-disable eqeqeq */

/** @typedef {(left: any, right: any) => boolean} Equal */

const BOXES = [Number, String, Boolean, BigInt, Symbol];
const { propertyIsEnumerable, toString } = Object.prototype;

/** @type {Equal} */
export const isDeepStrictEqual = (left, right) => isDeepEqual(left, right, true);
/** @type {Equal} */
export const isLooselyEqual = (left, right) => left == right || (Number.isNaN(left) && Number.isNaN(right));

/** @type {(first: unknown, second: unknown, isStrict: boolean) => boolean} */
export function isDeepEqual(first, second, isStrict) {
  /** @type {object[]} The pairs that are being compared, which ends cycles. */
  const lefts = [];
  /** @type {object[]} */
  const rights = [];

  /** @type {Equal} */
  function equal(left, right) {
    if (!isObject(left) || !isObject(right)) {
      return isStrict ? Object.is(left, right) : !isObject(left) && !isObject(right) && isLooselyEqual(left, right);
    }
    if (left === right) return true;
    if (toString.call(left) !== toString.call(right)) return false;
    if (isStrict && Object.getPrototypeOf(left) !== Object.getPrototypeOf(right)) return false;
    if (lefts.includes(left) && rights.includes(right)) return lefts.lastIndexOf(left) === rights.lastIndexOf(right);

    lefts.push(left);
    rights.push(right);
    const isSame = haveSameContents(left, right, equal) && haveSameFields(left, right);
    lefts.pop();
    rights.pop();
    return isSame;
  }

  /** @type {Equal} */
  function haveSameFields(left, right) {
    /** @param {object} value */
    const keysOf = (value) => (isStrict ? Reflect.ownKeys(value).filter(propertyIsEnumerable, value) : Object.keys(value));
    const keys = keysOf(left);
    return keys.length === keysOf(right).length && keys.every((key) => propertyIsEnumerable.call(right, key) && equal(left[key], right[key]));
  }

  return equal(first, second);
}

/** @param {unknown} value */
function isObject(value) {
  return typeof value === "object" && value !== null;
}

/** @type {(left: any, right: any, equal: Equal) => boolean} What the enumerable fields do not show. */
function haveSameContents(left, right, equal) {
  if (Array.isArray(left)) return left.length === right.length;
  if (left instanceof Date) return left.getTime() === right.getTime();
  if (left instanceof RegExp) return String(left) === String(right) && left.lastIndex === right.lastIndex;
  if (left instanceof URL) return left.href === right.href;
  if (left instanceof Error) return ["name", "message", "cause", "errors"].every((name) => equal(Reflect.get(left, name), right[name]));
  if (left instanceof Set || left instanceof Map) return left.size === right.size && haveSameEntries(left, right, equal);
  if (left instanceof ArrayBuffer) return equal(new Uint8Array(left), new Uint8Array(right));
  if (left instanceof DataView) {
    const [leftBytes, rightBytes] = [left, right].map((view) => new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
    return equal(leftBytes, rightBytes);
  }
  return !BOXES.some((box) => left instanceof box) || Object.is(left.valueOf(), right.valueOf());
}

/** @type {(left: any, right: any, equal: Equal) => boolean} In any order. */
function haveSameEntries(left, right, equal) {
  const unmatched = new Map(right.entries());

  for (const [key, value] of left.entries()) {
    if (unmatched.has(key) && equal(value, unmatched.get(key))) {
      unmatched.delete(key);
      continue;
    }

    const match = [...unmatched].find(([otherKey, other]) => equal(key, otherKey) && equal(value, other));
    if (!match) return false;
    unmatched.delete(match[0]);
  }
  return true;
}

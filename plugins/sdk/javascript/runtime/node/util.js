// `node:util`.

/* oxlint-disable no-control-regex */

export { format } from "../console.js";
export { TextDecoder, TextEncoder } from "../encoding.js";
export { inspect } from "../inspect.js";
export { isDeepStrictEqual } from "./equality.js";
export { MIMEParams, MIMEType } from "./mime.js";

/** A command that ends with a bell or a string terminator, such as a link, or else one that ends with a letter, such as a colour. */
const TERMINAL_CODE = /[\x1b\x9b][[\]()#;?]*(?:(?:[a-zA-Z\d]*(?:;[-\w/#&.:=?%@~]*)*)(?:\x07|\x1b\\|\x9c)|(?:\d{1,4}(?:;\d{0,4})*)?[\dA-PR-TZcf-nq-uy=><~])/g;

const BOXES = ["Number", "String", "Boolean", "BigInt", "Symbol"];
const CLASSES = `ArrayBuffer BigInt64Array BigUint64Array DataView Date Float32Array Float64Array Int8Array Int16Array Int32Array Map Promise
  RegExp Set SharedArrayBuffer Uint8Array Uint8ClampedArray Uint16Array Uint32Array WeakMap WeakSet`.split(/\s+/);

/** @type {(...tags: string[]) => (value: unknown) => boolean} */
function tagged(...tags) {
  return (value) => Object(value) === value && tags.includes(Object.prototype.toString.call(value).slice("[object ".length, -1));
}

export const types = {
  ...Object.fromEntries(CLASSES.map((name) => [`is${name}`, tagged(name)])),
  ...Object.fromEntries(BOXES.map((name) => [`is${name}Object`, tagged(name)])),
  isAnyArrayBuffer: tagged("ArrayBuffer", "SharedArrayBuffer"),
  isArgumentsObject: tagged("Arguments"),
  isArrayBufferView: ArrayBuffer.isView,
  isAsyncFunction: tagged("AsyncFunction", "AsyncGeneratorFunction"),
  isBoxedPrimitive: tagged(...BOXES),
  isGeneratorFunction: tagged("GeneratorFunction", "AsyncGeneratorFunction"),
  isGeneratorObject: tagged("Generator", "AsyncGenerator"),
  isMapIterator: tagged("Map Iterator"),
  isNativeError: tagged("Error"),
  isSetIterator: tagged("Set Iterator"),
  /** @param {unknown} value */
  isTypedArray: (value) => ArrayBuffer.isView(value) && !(value instanceof DataView),
};

/** @type {(child: Function, parent: Function) => void} Many CommonJS packages call this while they load. */
export function inherits(child, parent) {
  Object.assign(child, { super_: parent });
  Object.setPrototypeOf(child.prototype, parent.prototype);
}

/** @param {Function} action Node also prints a warning. */
export function deprecate(action) {
  return action;
}

/** Node prints nothing either if the environment is empty. */
export function debuglog() {
  return Object.assign(() => {}, { enabled: false });
}

/** @param {string} text */
export function stripVTControlCharacters(text) {
  return text.replace(TERMINAL_CODE, "");
}

/** @param {unknown} text */
export function toUSVString(text) {
  return String(text).toWellFormed();
}

// Node's Buffer. The library lacks base64url, and converts text in loops that the engine and the host run much faster.

import { Buffer } from "buffer";

import { textOrBytes, toBytes } from "../text.js";

export { Buffer };

/** @typedef {string | ArrayBuffer | ArrayBufferView} Data */

/** A UTF-8 character of several bytes, or as much of one as is valid, or any other byte that is not ASCII. */
const SEQUENCE = new RegExp(
  [
    "[\xc2-\xdf]T",
    "(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef]T)T?",
    "(?:\xf0[\x90-\xbf]|\xf4[\x80-\x8f]|[\xf1-\xf3]T)T?T?",
    "[\x80-\xff]",
  ]
    .join("|")
    .replaceAll("T", "[\x80-\xbf]"),
  "g",
);

const { byteLength, from, isEncoding } = Buffer;
const { toString, write } = Buffer.prototype;

/** @type {(encoding: unknown) => boolean} */
const isUtf8 = (encoding) => encoding === undefined || encoding === "utf8" || encoding === "utf-8";
/** @type {(encoding: unknown) => unknown} The library's base64 reads both alphabets. */
const readable = (encoding) => (encoding === "base64url" ? "base64" : encoding);

/** @type {(value: unknown, encoding?: unknown, length?: number) => Uint8Array} */
Buffer.from = (value, encoding, length) => {
  if (typeof value !== "string" || !isUtf8(encoding)) return from(value, readable(encoding), length);
  return Object.setPrototypeOf(bytesOf(value), Buffer.prototype);
};

/** @type {(value: unknown, encoding?: string) => number} */
Buffer.byteLength = (value, encoding) => byteLength(value, readable(encoding));

/** @param {string} encoding */
Buffer.isEncoding = (encoding) => isEncoding(readable(encoding));

/** @type {(text: string, ...options: unknown[]) => number} */
Buffer.prototype.write = function (text, ...options) {
  return write.call(this, text, ...options.map(readable));
};

/** @type {(this: any, encoding?: string, start?: number, end?: number) => string} */
Buffer.prototype.toString = function (encoding, start = 0, end = Infinity) {
  const bytes = start === 0 && end === Infinity ? this : this.subarray(Math.max(start, 0), Math.max(end, 0));

  if (isUtf8(encoding)) return lossyText(bytes);
  if (encoding === "hex") return bytes.toHex();
  if (encoding === "base64") return bytes.toBase64();
  if (encoding === "base64url") return bytes.toBase64({ alphabet: encoding, omitPadding: true });
  return toString.call(bytes, encoding);
};

/** @type {(data: Data, encoding?: string) => Uint8Array} */
export function bytesOf(data, encoding) {
  if (typeof data === "string") return isUtf8(encoding) ? toBytes(data.toWellFormed()) : Buffer.from(data, encoding);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  throw new TypeError(`expected a string or bytes, got ${data === null ? null : typeof data}`);
}

/** @param {Data} data */
export function isAscii(data) {
  return bytesOf(data).every((byte) => byte < 0x80);
}

/** @param {Data} data */
export function isUtf8Bytes(data) {
  return typeof textOrBytes(bytesOf(data)) === "string";
}

/**
 * Decodes UTF-8, with U+FFFD for each invalid sequence.
 * @param {Uint8Array} bytes
 * @returns {string}
 */
export function lossyText(bytes) {
  const text = textOrBytes(bytes);
  if (typeof text === "string") return text;

  return String(toString.call(bytes, "latin1")).replace(SEQUENCE, (sequence) => {
    const character = textOrBytes(from(sequence, "latin1"));
    return typeof character === "string" ? character : "\ufffd";
  });
}

// TextEncoder and TextDecoder. The host converts UTF-8, which is many times faster than a library in the interpreter.

import { textOrBytes } from "../text.js";
import { Buffer, bytesOf, lossyText } from "./buffer.js";

/** @import { Data } from "./buffer.js" */

const NO_BYTES = new Uint8Array(0);
const LABELS = {
  "utf-8": ["utf-8", "utf8"],
  "utf-16le": ["utf-16le", "utf-16"],
  "windows-1252": ["windows-1252", "cp1252", "latin1", "iso-8859-1", "ascii", "us-ascii"],
};
/** The bytes from 0x80 to 0x9f. Every other byte is its own code point. */
const WINDOWS_1252 = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";

export class TextEncoder {
  encoding = "utf-8";

  encode(text = "") {
    return bytesOf(String(text));
  }

  /** @type {(text: string, target: Uint8Array) => { read: number, written: number }} */
  encodeInto(text, target) {
    const fitting = this.encode(text).subarray(0, target.length);
    const bytes = fitting.subarray(0, completeUtf8(fitting));

    target.set(bytes);
    return { read: lossyText(bytes).length, written: bytes.length };
  }
}

export class TextDecoder {
  /** The start of a character that the next chunk of a stream completes. */
  #pending = NO_BYTES;
  #hasBegun = false;

  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    const found = Object.entries(LABELS).find(([, labels]) => labels.includes(label.trim().toLowerCase()));
    if (!found) throw new RangeError(`TextDecoder does not support the encoding ${label} in a plugin`);

    this.encoding = found[0];
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
  }

  /** @param {Data} data */
  decode(data = NO_BYTES, { stream = false } = {}) {
    if (typeof data === "string") throw new TypeError("TextDecoder.decode expected bytes, got a string");

    let bytes = this.#pending.length > 0 ? Buffer.concat([this.#pending, bytesOf(data)]) : bytesOf(data);
    this.#pending = NO_BYTES;
    if (stream && this.encoding !== "windows-1252") {
      const end = this.encoding === "utf-8" ? completeUtf8(bytes) : completeUtf16(bytes);
      this.#pending = new Uint8Array(bytes.subarray(end));
      bytes = bytes.subarray(0, end);
    }

    const text = this.#convert(bytes);
    if (typeof text !== "string") throw new TypeError(`TextDecoder.decode got bytes that are not ${this.encoding}`);

    const hasMark = text[0] === "\ufeff" && !this.ignoreBOM && !this.#hasBegun;
    this.#hasBegun = stream && (this.#hasBegun || text !== "");
    return hasMark ? text.slice(1) : text;
  }

  /** @param {Uint8Array} bytes They are returned if they are invalid and that is fatal. */
  #convert(bytes) {
    if (this.encoding === "utf-8") return this.fatal ? textOrBytes(bytes) : lossyText(bytes);
    if (this.encoding === "windows-1252") {
      return Array.from(bytes, (byte) => WINDOWS_1252[byte - 0x80] ?? String.fromCharCode(byte)).join("");
    }

    const end = completeUtf16(bytes);
    const text = Buffer.from(bytes).toString("utf16le", 0, end) + (end < bytes.length ? "\ud800" : "");
    return this.fatal && !text.isWellFormed() ? bytes : text.toWellFormed();
  }
}

/**
 * The length without an unfinished last character.
 * @param {Uint8Array} bytes
 */
function completeUtf8(bytes) {
  for (let count = 1; count <= Math.min(3, bytes.length); count++) {
    const leadingOnes = Math.clz32(~bytes[bytes.length - count] << 24);
    if (leadingOnes !== 1) return leadingOnes > count ? bytes.length - count : bytes.length;
  }
  return bytes.length;
}

/** @param {Uint8Array} bytes */
function completeUtf16(bytes) {
  const end = bytes.length & ~1;
  return (bytes[end - 1] & 0xfc) === 0xd8 ? end - 2 : end;
}

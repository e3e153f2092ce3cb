// TextEncoder and TextDecoder. The host converts UTF-8, which is many times faster than a library in the interpreter.

import { textOrBytes } from "../text.js";
import { Buffer, bytesOf, lossyText } from "./buffer.js";
import { CODE_PAGES } from "./code-pages.js";
import { unsupported } from "./intl/locales.js";
import { withCode } from "./node/codes.js";

/** @import { Data } from "./buffer.js" */

const NO_BYTES = new Uint8Array(0);
const LABELS = {
  "utf-8": ["utf-8", "utf8"],
  "utf-16le": ["utf-16le", "utf-16"],
  "windows-1252": ["windows-1252", "cp1252", "latin1", "iso-8859-1", "ascii", "us-ascii"],
  "utf-16be": ["utf-16be"],
  "windows-1250": ["windows-1250", "cp1250"],
  "windows-1251": ["windows-1251", "cp1251"],
  "windows-1254": ["windows-1254", "cp1254", "iso-8859-9", "latin5"],
  "iso-8859-2": ["iso-8859-2", "latin2"],
  "iso-8859-15": ["iso-8859-15"],
  "koi8-r": ["koi8-r"],
  macintosh: ["macintosh", "mac"],
};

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
    if (!found) throw unsupported("TextDecoder", `the encoding ${label}`, Object.keys(LABELS));

    this.encoding = found[0];
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
  }

  /** @param {Data} data */
  decode(data = NO_BYTES, { stream = false } = {}) {
    if (typeof data === "string") throw new TypeError("TextDecoder.decode expected bytes, got a string");

    let bytes = this.#pending.length > 0 ? Buffer.concat([this.#pending, bytesOf(data)]) : bytesOf(data);
    this.#pending = NO_BYTES;
    if (stream && !CODE_PAGES[this.encoding]) {
      const end = this.encoding === "utf-8" ? completeUtf8(bytes) : completeUtf16(this.#littleEndian(bytes));
      this.#pending = new Uint8Array(bytes.subarray(end));
      bytes = bytes.subarray(0, end);
    }

    const text = this.#convert(bytes);
    if (typeof text !== "string") {
      throw withCode(new TypeError(`TextDecoder.decode got bytes that are not ${this.encoding}`), "ERR_ENCODING_INVALID_ENCODED_DATA");
    }

    const hasMark = text[0] === "\ufeff" && !this.ignoreBOM && !this.#hasBegun;
    this.#hasBegun = stream && (this.#hasBegun || text !== "");
    return hasMark ? text.slice(1) : text;
  }

  /** @param {Uint8Array} bytes They are returned if they are invalid and that is fatal. */
  #convert(bytes) {
    if (this.encoding === "utf-8") return this.fatal ? textOrBytes(bytes) : lossyText(bytes);

    const page = CODE_PAGES[this.encoding];
    if (page) return Array.from(bytes, (byte) => page[byte - 0x80] ?? String.fromCharCode(byte)).join("");

    const units = this.#littleEndian(bytes);
    const end = completeUtf16(units);
    const text = Buffer.from(units).toString("utf16le", 0, end) + (end < bytes.length ? "\ud800" : "");
    return this.fatal && !text.isWellFormed() ? bytes : text.toWellFormed();
  }

  /** @param {Uint8Array} bytes */
  #littleEndian(bytes) {
    return this.encoding === "utf-16be" ? bytes.map((_, index) => bytes[index ^ 1]) : bytes;
  }
}

/**
 * The length without an unfinished last character.
 * @param {Uint8Array} bytes
 */
export function completeUtf8(bytes) {
  for (let count = 1; count <= Math.min(3, bytes.length); count++) {
    const leadingOnes = Math.clz32(~bytes[bytes.length - count] << 24);
    if (leadingOnes !== 1) return leadingOnes > count ? bytes.length - count : bytes.length;
  }
  return bytes.length;
}

/** @param {Uint8Array} bytes */
export function completeUtf16(bytes) {
  const end = bytes.length & ~1;
  return (bytes[end - 1] & 0xfc) === 0xd8 ? end - 2 : end;
}

// `node:string_decoder`.

import { Buffer, bytesOf } from "../buffer.js";
import { completeUtf8, completeUtf16 } from "../encoding.js";

/** @import { Data } from "../buffer.js" */

/** @type {Record<string, string>} */
const ALIASES = { "utf-8": "utf8", "utf-16le": "utf16le", ucs2: "utf16le", "ucs-2": "utf16le", binary: "latin1" };
/** @param {Uint8Array} bytes */
const completeBase64 = (bytes) => bytes.length - (bytes.length % 3);
/** @type {Record<string, (bytes: Uint8Array) => number>} */
const COMPLETE = { utf8: completeUtf8, utf16le: completeUtf16, base64: completeBase64, base64url: completeBase64 };

export class StringDecoder {
  #pending = Buffer.alloc(0);

  /** @param {string} [encoding] */
  constructor(encoding) {
    const name = (encoding || "utf8").toLowerCase();
    if (!Buffer.isEncoding(name)) throw new TypeError(`Unknown encoding: ${encoding}`);

    this.encoding = ALIASES[name] ?? name;
  }

  /** @param {Data} data */
  write(data) {
    if (typeof data === "string") return data;

    const bytes = Buffer.concat([this.#pending, bytesOf(data)]);
    const end = COMPLETE[this.encoding]?.(bytes) ?? bytes.length;
    this.#pending = bytes.subarray(end);
    return bytes.toString(this.encoding, 0, end);
  }

  /** @param {Data} [data] */
  end(data = "") {
    const text = this.write(data) + this.#pending.toString(this.encoding);
    this.#pending = Buffer.alloc(0);
    return text;
  }
}

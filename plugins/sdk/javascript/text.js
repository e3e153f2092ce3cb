// Converts between text and UTF-8.
//
// QuickJS has no TextEncoder or TextDecoder, so the host does it. During a build, there is no host.

/** @typedef {Uint8Array | string} Bytes Text is stored as UTF-8. */

/** @type {{ decode(bytes: Uint8Array): string | null, encode(text: string): Uint8Array }} */
let utf8 = {
  decode(bytes) {
    try {
      return decodeURIComponent(escape(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")));
    } catch {
      return null;
    }
  },
  encode: (text) => Uint8Array.from(unescape(encodeURIComponent(text)), (character) => character.charCodeAt(0)),
};

/** @param {typeof utf8} conversions */
export function convertWith(conversions) {
  utf8 = conversions;
}

/**
 * Decodes UTF-8. Throws if the bytes are not valid.
 * @param {Uint8Array} bytes
 */
export function toText(bytes) {
  // A value that does not fit its WIT type would trap without a message.
  if (!(bytes instanceof Uint8Array)) throw new TypeError(`expected a Uint8Array, got ${bytes === null ? null : typeof bytes}`);
  const text = utf8.decode(bytes);
  if (text === null) throw new Error("the text is not UTF-8");
  return text;
}

/**
 * Decodes UTF-8. Bytes that are not valid are returned unchanged.
 * @param {Uint8Array} bytes
 */
export function textOrBytes(bytes) {
  return utf8.decode(bytes) ?? bytes;
}

/**
 * Encodes text as UTF-8. Bytes are returned unchanged.
 * @param {Bytes} data
 */
export function toBytes(data) {
  if (typeof data === "string") {
    if (!data.isWellFormed()) throw new TypeError("the text has half of a surrogate pair, which UTF-8 cannot store");
    return utf8.encode(data);
  }
  if (data instanceof Uint8Array) return data;
  throw new TypeError(`expected a string or a Uint8Array, got ${typeof data}; use JSON.stringify`);
}

// Converts between text and UTF-8.
//
// QuickJS has no TextEncoder or TextDecoder, and a loop over bytes is 15 times as slow as a detour through its built-in
// base64 functions. Node 20 lacks those functions, and it loads the plugin during a build.

/** @typedef {Uint8Array | string} Bytes Text is stored as UTF-8. */

const NOT_ASCII = /[\u0080-\uffff]/;
/** @type {any} */
const runtime = globalThis;

/**
 * Conversions between bytes and a string with one character per byte.
 * @type {{ decode(bytes: any): string, encode(text: string): Uint8Array }}
 */
const latin1 = runtime.Uint8Array.fromBase64
  ? {
      decode: (bytes) => runtime.atob(bytes.toBase64()),
      encode: (text) => runtime.Uint8Array.fromBase64(runtime.btoa(text)),
    }
  : {
      decode: (bytes) => runtime.Buffer.from(bytes).toString("latin1"),
      encode: (text) => runtime.Buffer.from(text, "latin1"),
    };

/**
 * Decodes UTF-8. Throws if the bytes are not valid.
 * @param {Uint8Array} bytes
 */
export function toText(bytes) {
  const text = latin1.decode(bytes);
  if (!NOT_ASCII.test(text)) return text;
  try {
    return decodeURIComponent(escape(text));
  } catch (cause) {
    throw new Error("the text is not UTF-8", { cause });
  }
}

/**
 * Encodes text as UTF-8. Bytes are returned unchanged.
 * @param {Bytes} data
 */
export function toBytes(data) {
  if (data instanceof Uint8Array) return data;
  if (typeof data !== "string") {
    throw new TypeError(`expected a string or a Uint8Array, got ${typeof data}; use JSON.stringify`);
  }
  return latin1.encode(NOT_ASCII.test(data) ? unescape(encodeURIComponent(data)) : data);
}

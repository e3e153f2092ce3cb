// The synchronous functions of `node:zlib` for gzip and deflate. The library checks no checksums, so this module does.

import * as fflate from "fflate";

import { unavailable } from "../errors.js";
import { Buffer, bytesOf } from "./buffer.js";
import { withCode } from "./node/codes.js";

/** @import { Data } from "./buffer.js" */

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
  return crc;
});
const ADLER_MODULUS = 65521;
const GZIP_FIRST_BYTE = 0x1f;
const DATA_ERROR = "Z_DATA_ERROR";

export const constants = { Z_NO_COMPRESSION: 0, Z_BEST_SPEED: 1, Z_BEST_COMPRESSION: 9, Z_DEFAULT_COMPRESSION: -1 };
export const gzipSync = adapted("gzipSync", fflate.gzipSync);
export const deflateSync = adapted("deflateSync", fflate.zlibSync);
export const deflateRawSync = adapted("deflateRawSync", fflate.deflateSync);
export const inflateRawSync = adapted("inflateRawSync", (bytes) => fflate.inflateSync(bytes));

export const gunzipSync = adapted("gunzipSync", (bytes) => {
  // The library's gunzipSync trusts the length in the last bytes, which are arbitrary in truncated data.
  /** @type {Uint8Array[]} */
  const chunks = [];
  new fflate.Gunzip((/** @type {Uint8Array} */ chunk) => chunks.push(chunk)).push(bytes, true);

  const plain = Buffer.concat(chunks);
  if (crc32(plain) === Buffer.from(bytes.subarray(-8)).readUInt32LE()) return plain;
  throw withCode(new Error("gunzipSync: the checksum is wrong, or the data has several members"), DATA_ERROR);
});

export const inflateSync = adapted("inflateSync", (bytes) => {
  const plain = fflate.unzlibSync(bytes);
  if (adler32(plain) === Buffer.from(bytes.subarray(-4)).readUInt32BE()) return plain;
  throw withCode(new Error("inflateSync: the checksum is wrong"), DATA_ERROR);
});

export const unzipSync = adapted("unzipSync", (bytes) => (bytes[0] === GZIP_FIRST_BYTE ? gunzipSync(bytes) : inflateSync(bytes)));

/** @param {Data} data */
export function crc32(data, start = 0) {
  let crc = ~start;
  for (const byte of bytesOf(data)) crc = CRC_TABLE[(crc ^ byte) & 0xff] ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** @param {Uint8Array} bytes */
function adler32(bytes) {
  let low = 1;
  let high = 0;
  for (const byte of bytes) {
    low = (low + byte) % ADLER_MODULUS;
    high = (high + low) % ADLER_MODULUS;
  }
  return high * 0x10000 + low;
}

/**
 * @param {string} name
 * @param {(bytes: Uint8Array, options: object) => Uint8Array} convert
 * @returns {(data: Data, options?: { level?: number }) => Uint8Array}
 */
function adapted(name, convert) {
  return (data, { level = -1, ...others } = {}) => {
    for (const option in others) unavailable(`the option ${option} of ${name}`)();

    try {
      return Buffer.from(convert(bytesOf(data), { level: level < 0 ? undefined : level, mtime: 0 }));
    } catch (/** @type {any} */ error) {
      // The library's own codes are numbers.
      if (typeof error.code !== "number") throw error;
      throw withCode(new Error(`${name}: ${error.message}`), error.code === fflate.FlateErrorCode.UnexpectedEOF ? "Z_BUF_ERROR" : DATA_ERROR);
    }
  };
}

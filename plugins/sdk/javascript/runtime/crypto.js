// The hashes, derived keys and random values of `node:crypto`.

import { hkdf } from "@noble/hashes/hkdf.js";
import { hmac } from "@noble/hashes/hmac.js";
import { md5, sha1 } from "@noble/hashes/legacy.js";
import { pbkdf2 } from "@noble/hashes/pbkdf2.js";
import { sha224, sha256, sha384, sha512, sha512_224, sha512_256 } from "@noble/hashes/sha2.js";

import { unavailable } from "../errors.js";
import { Buffer, bytesOf } from "./buffer.js";
import rare from "./late/hashes.js?late";
import { withCode } from "./node/codes.js";
import { random, systemBytes } from "./random.js";

/** @import { Data } from "./buffer.js" */

const HASHES = new Map(Object.entries({ md5, sha1, sha224, sha256, sha384, sha512, "sha512-224": sha512_224, "sha512-256": sha512_256 }));
/** With the library's names. */
const RARE_HASHES = new Map([
  ...Object.entries({ blake2b512: "blake2b", blake2s256: "blake2s", ripemd160: "ripemd160" }),
  ...Object.entries({ "sha3-224": "sha3_224", "sha3-256": "sha3_256", "sha3-384": "sha3_384", "sha3-512": "sha3_512" }),
]);
/** As in Node. */
const INTEGER_RANGE_MAX = 2 ** 48;

class Hash {
  #state;

  /** @param {any} state */
  constructor(state) {
    this.#state = state;
  }

  /** @type {(data: Data, encoding?: string) => Hash} */
  update(data, encoding) {
    this.#state.update(bytesOf(data, encoding));
    return this;
  }

  /** @param {string} [encoding] */
  digest(encoding) {
    const digest = Buffer.from(this.#state.digest().buffer);
    return encoding && encoding !== "buffer" ? digest.toString(encoding) : digest;
  }

  copy() {
    return new Hash(this.#state.clone());
  }
}

export const webcrypto = {
  getRandomValues,
  randomUUID,
  subtle: Object.fromEntries(
    ["decrypt", "digest", "encrypt", "generateKey", "importKey", "sign", "verify"].map((name) => [
      name,
      unavailable(`crypto.subtle.${name}`, "node:crypto has createHash and createHmac"),
    ]),
  ),
};

/** @param {string} algorithm */
export function createHash(algorithm) {
  return new Hash(hashNamed("createHash", algorithm).create());
}

/** @type {(algorithm: string, key: Data) => Hash} */
export function createHmac(algorithm, key) {
  return new Hash(hmac.create(hashNamed("createHmac", algorithm), bytesOf(key)));
}

/** @type {(algorithm: string, data: Data, encoding?: string) => unknown} */
export function hash(algorithm, data, encoding = "hex") {
  return createHash(algorithm).update(data).digest(encoding);
}

/** @type {(password: Data, salt: Data, iterations: number, length: number, algorithm: string) => Uint8Array} */
export function pbkdf2Sync(password, salt, iterations, length, algorithm) {
  return Buffer.from(pbkdf2(hashNamed("pbkdf2Sync", algorithm), bytesOf(password), bytesOf(salt), { c: iterations, dkLen: length }));
}

/** @type {(algorithm: string, key: Data, salt: Data, info: Data, length: number) => ArrayBuffer} */
export function hkdfSync(algorithm, key, salt, info, length) {
  return hkdf(hashNamed("hkdfSync", algorithm), bytesOf(key), bytesOf(salt), bytesOf(info), length).slice().buffer;
}

/** @type {(password: Data, salt: Data, length: number, options?: Record<string, number>) => Uint8Array} */
export function scryptSync(password, salt, length, options = {}) {
  const { cost = 16384, blockSize = 8, parallelization = 1, N = cost, r = blockSize, p = parallelization } = options;
  return Buffer.from(rare().scrypt(bytesOf(password), bytesOf(salt), { N, r, p, dkLen: length }));
}

export function getHashes() {
  return [...HASHES.keys(), ...RARE_HASHES.keys()];
}

/** @type {(left: Data, right: Data) => boolean} */
export function timingSafeEqual(left, right) {
  const leftBytes = bytesOf(left);
  const rightBytes = bytesOf(right);
  if (leftBytes.length !== rightBytes.length) {
    throw withCode(new RangeError("timingSafeEqual needs inputs of the same length"), "ERR_CRYPTO_TIMING_SAFE_EQUAL_LENGTH");
  }

  return leftBytes.reduce((difference, byte, index) => difference | (byte ^ rightBytes[index]), 0) === 0;
}

/** @param {ArrayBufferView} array */
export function getRandomValues(array) {
  if (!ArrayBuffer.isView(array) || /Float|DataView/.test(array.constructor.name)) {
    throw new TypeError("getRandomValues needs a typed array of integers");
  }
  bytesOf(array).set(systemBytes(array.byteLength));
  return array;
}

/** @type {(array: Data, offset?: number, length?: number) => Data} The offset and the length count elements. */
export function randomFillSync(array, offset = 0, length = undefined) {
  const size = Object(array).BYTES_PER_ELEMENT ?? 1;
  const bytes = bytesOf(array);
  bytes.set(systemBytes(length === undefined ? bytes.length - offset * size : length * size), offset * size);
  return array;
}

/** @type {(length: number, callback?: unknown) => Uint8Array} */
export function randomBytes(length, callback) {
  if (callback) unavailable("randomBytes with a callback")();
  return Buffer.from(systemBytes(length).buffer);
}

/** @type {(start: number, end?: number) => number} */
export function randomInt(start, end) {
  if (end === undefined) return randomInt(0, Number(start));

  const range = end - start;
  if (!Number.isSafeInteger(start) || !Number.isSafeInteger(end) || range <= 0 || range > INTEGER_RANGE_MAX) {
    throw new RangeError(`randomInt cannot choose an integer from ${start} up to ${end}`);
  }

  // Numbers beyond the last whole range would favour small results. At most one in 32 is drawn again.
  const drawn = random() * 2 ** 53;
  return drawn < 2 ** 53 - (2 ** 53 % range) ? start + (drawn % range) : randomInt(start, end);
}

/** A UUID of version 4 (RFC 9562). */
export function randomUUID() {
  const bytes = /** @type {any} */ (systemBytes(16));
  bytes[6] = 0x40 | (bytes[6] & 0x0f);
  bytes[8] = 0x80 | (bytes[8] & 0x3f);

  const hex = bytes.toHex();
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}

/** @type {(call: string, algorithm: string) => any} */
function hashNamed(call, algorithm) {
  const name = algorithm.toLowerCase().replace(/^rsa-/, "").replace("sha-", "sha");
  const found = RARE_HASHES.has(name) ? rare()[String(RARE_HASHES.get(name))] : HASHES.get(name);
  return found ?? unavailable(`${call}("${algorithm}")`, `the hashes are ${getHashes().join(", ")}`)();
}

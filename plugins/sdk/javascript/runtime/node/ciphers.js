// `createCipheriv` and `createDecipheriv` of `node:crypto`, for AES.

import { unavailable } from "../../errors.js";
import { Buffer, bytesOf } from "../buffer.js";
import aes from "../late/aes.js?late";
import { withCode } from "./codes.js";
import { StringDecoder } from "./string-decoder.js";

/** @import { Data } from "../buffer.js" */

const BLOCK_BYTES = 16;
const CIPHERS = [128, 192, 256].flatMap((bits) => ["cbc", "ctr", "gcm"].map((mode) => `aes-${bits}-${mode}`));

/** The library converts only whole messages, so each step converts all input so far and returns what is new. */
class Cipher {
  #mode;
  #key;
  #iv;
  #encrypts;
  #input = Buffer.alloc(0);
  #returnedBytes = 0;
  #additional = Buffer.alloc(0);
  #isPadded = true;
  #hasEnded = false;
  /** @type {Uint8Array | undefined} */
  #tag;
  /** @type {StringDecoder | undefined} */
  #decoder;

  /** @param {{ call: string, algorithm: string, key: Data, iv: Data, options?: { authTagLength?: number } }} given */
  constructor({ call, algorithm, key, iv, options }) {
    if (!CIPHERS.includes(algorithm.toLowerCase())) unavailable(`${call}("${algorithm}")`, `the ciphers are ${CIPHERS.join(", ")}`)();
    if ((options?.authTagLength ?? BLOCK_BYTES) !== BLOCK_BYTES) unavailable(`${call} with a tag that is not 16 bytes`)();

    const [, bits, mode] = algorithm.toLowerCase().split("-");
    this.#mode = mode;
    this.#key = bytesOf(key).slice();
    this.#iv = bytesOf(iv).slice();
    this.#encrypts = call === "createCipheriv";

    if (8 * this.#key.length !== Number(bits)) throw withCode(new RangeError("Invalid key length"), "ERR_CRYPTO_INVALID_KEYLEN");
    if (mode !== "gcm" && this.#iv.length !== BLOCK_BYTES) {
      throw withCode(new TypeError("Invalid initialization vector"), "ERR_CRYPTO_INVALID_IV");
    }
  }

  /** @type {(data: Data, inputEncoding?: string, outputEncoding?: string) => unknown} */
  update(data, inputEncoding, outputEncoding) {
    if (this.#hasEnded) throw new Error("Trying to add data in unsupported state");

    this.#input = Buffer.concat([this.#input, bytesOf(data, inputEncoding)]);
    return this.#fresh(this.#convertedSoFar(), outputEncoding);
  }

  /** @param {string} [encoding] */
  final(encoding) {
    if (this.#hasEnded) throw new Error("Invalid state");

    this.#hasEnded = true;
    return this.#fresh(this.#converted(), encoding);
  }

  /** @param {Data} data */
  setAAD(data) {
    this.#additional = Buffer.concat([this.#additional, bytesOf(data)]);
    return this;
  }

  setAutoPadding(isPadded = true) {
    this.#isPadded = isPadded;
    return this;
  }

  /** @type {(tag: Data, encoding?: string) => Cipher} */
  setAuthTag(tag, encoding) {
    this.#tag = bytesOf(tag, encoding).slice();
    if (this.#tag.length !== BLOCK_BYTES) unavailable("setAuthTag with a tag that is not 16 bytes")();
    return this;
  }

  getAuthTag() {
    if (!this.#encrypts || !this.#hasEnded || !this.#tag) throw new Error("Invalid state for operation getAuthTag");
    return Buffer.from(this.#tag);
  }

  #convertedSoFar() {
    const input = new Uint8Array(this.#input);
    // These two modes decrypt as they encrypt.
    if (this.#mode === "ctr") return aes().ctr(this.#key, this.#iv).encrypt(input);
    if (this.#mode === "gcm") return aes().gcm(this.#key, this.#iv).encrypt(input).subarray(0, input.length);

    // The last block can hold padding, so decryption keeps it back.
    const available = this.#encrypts || !this.#isPadded ? input.length : Math.max(input.length - 1, 0);
    return this.#chained(input.subarray(0, available - (available % BLOCK_BYTES)), false);
  }

  #converted() {
    const input = new Uint8Array(this.#input);
    if (this.#mode === "ctr") return this.#convertedSoFar();
    if (this.#mode === "cbc") return this.#chained(input, this.#isPadded);

    const cipher = aes().gcm(this.#key, this.#iv, new Uint8Array(this.#additional));
    if (this.#encrypts) {
      const sealed = cipher.encrypt(input);
      this.#tag = sealed.subarray(input.length);
      return sealed.subarray(0, input.length);
    }

    try {
      return cipher.decrypt(Buffer.concat([input, this.#tag]));
    } catch {
      throw new Error("Unsupported state or unable to authenticate data");
    }
  }

  /** @type {(input: Uint8Array, isPadded: boolean) => Uint8Array} */
  #chained(input, isPadded) {
    const cipher = aes().cbc(this.#key, this.#iv, { disablePadding: !isPadded });
    if (this.#encrypts && isPadded) return cipher.encrypt(input);

    if (input.length % BLOCK_BYTES !== 0 || (isPadded && input.length === 0)) {
      throw withCode(new Error("wrong final block length"), "ERR_OSSL_WRONG_FINAL_BLOCK_LENGTH");
    }
    if (this.#encrypts) return cipher.encrypt(input);

    try {
      return cipher.decrypt(input);
    } catch {
      throw withCode(new Error("bad decrypt: the key is wrong, or the data is damaged"), "ERR_OSSL_BAD_DECRYPT");
    }
  }

  /** @type {(output: Uint8Array, encoding?: string) => unknown} */
  #fresh(output, encoding) {
    const bytes = Buffer.from(output.subarray(this.#returnedBytes));
    this.#returnedBytes = output.length;
    if (!encoding || encoding === "buffer") return bytes;

    this.#decoder ??= new StringDecoder(encoding);
    return this.#hasEnded ? this.#decoder.end(bytes) : this.#decoder.write(bytes);
  }
}

/** @type {(algorithm: string, key: Data, iv: Data, options?: object) => Cipher} */
export function createCipheriv(algorithm, key, iv, options) {
  return new Cipher({ call: "createCipheriv", algorithm, key, iv, options });
}

/** @type {typeof createCipheriv} */
export function createDecipheriv(algorithm, key, iv, options) {
  return new Cipher({ call: "createDecipheriv", algorithm, key, iv, options });
}

export function getCiphers() {
  return [...CIPHERS];
}

// Random numbers from the system. Every instance starts from the same snapshot, so no seed in it can be used.

import { imports, missed } from "../host.js";

/** A call to the host costs as much as many numbers. */
const POOL_BYTES = 2048;
/** The host's limit. */
const REQUEST_BYTES_MAX = 1 << 20;

const engineRandom = Math.random;
let pool = new Uint32Array(0);
let used = 0;

/** @param {number} length */
export function systemBytes(length) {
  if (!Number.isInteger(length) || length < 0 || length > REQUEST_BYTES_MAX) {
    throw new RangeError(`the number of random bytes must be from 0 to ${REQUEST_BYTES_MAX}, not ${length}`);
  }
  if (imports.random) return new Uint8Array(imports.random.getRandomBytes(BigInt(length)));

  return Uint8Array.from({ length }, () => 256 * random());
}

/** @returns {number} From 0 up to but excluding 1, with 53 random bits. */
export function random() {
  if (used === pool.length) {
    if (!imports.random) {
      // The build then drops all that the plugin has computed.
      missed.add("random");
      return engineRandom();
    }
    pool = new Uint32Array(systemBytes(POOL_BYTES).buffer);
    used = 0;
  }
  return ((pool[used++] >>> 11) * 0x1_0000_0000 + pool[used++]) / 0x20_0000_0000_0000;
}

// For compiler/late.js.

export { cbc, ctr, gcm } from "@noble/ciphers/aes.js";

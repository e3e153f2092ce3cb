// The parts of `node:net` that read IP addresses.

import { withCode } from "./codes.js";

const BYTE = String.raw`(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)`;
const IPV4 = new RegExp(String.raw`^(?:${BYTE}\.){3}${BYTE}$`);
const GROUP_COUNT = 8;
/** IPv6 has the IPv4 addresses at ::ffff:0:0. */
const MAPPED = 0xffffn;

/** @param {unknown} text */
export function isIPv4(text) {
  return IPV4.test(String(text));
}

/** @param {unknown} text */
export function isIPv6(text) {
  return groupsOf(String(text)) !== undefined;
}

/** @param {unknown} text */
export function isIP(text) {
  if (isIPv4(text)) return 4;
  return isIPv6(text) ? 6 : 0;
}

export class BlockList {
  /** @type {{ first: bigint, last: bigint }[]} */
  #ranges = [];

  /** @type {(address: string, family?: string) => void} */
  addAddress(address, family) {
    this.addRange(address, address, family);
  }

  /** @type {(start: string, end: string, family?: string) => void} */
  addRange(start, end, family) {
    const first = numberOf(start, family) ?? invalid();
    const last = numberOf(end, family) ?? invalid();
    if (first > last) throw new TypeError(`the start ${start} must come before the end ${end}`);

    this.#ranges.push({ first, last });
  }

  /** @type {(network: string, prefix: number, family?: string) => void} */
  addSubnet(network, prefix, family) {
    const address = numberOf(network, family) ?? invalid();
    const bits = isIPv4(network) ? 32 : 128;
    if (!Number.isInteger(prefix) || prefix < 0 || prefix > bits) throw new RangeError(`the prefix must be a number from 0 to ${bits}`);

    const hosts = (1n << BigInt(bits - prefix)) - 1n;
    this.#ranges.push({ first: address & ~hosts, last: address | hosts });
  }

  /** @type {(address: string, family?: string) => boolean} */
  check(address, family) {
    const number = numberOf(address, family);
    return number !== undefined && this.#ranges.some(({ first, last }) => first <= number && number <= last);
  }
}

/** @returns {never} */
function invalid() {
  throw withCode(new Error("Invalid socket address"), "ERR_INVALID_ADDRESS");
}

/** @type {(address: string, family?: string) => bigint | undefined} */
function numberOf(address, family = "ipv4") {
  if (typeof address !== "string") throw new TypeError("the address must be a string");

  if (family.toLowerCase() === "ipv6") return groupsOf(address)?.reduce((sum, group) => (sum << 16n) | BigInt(`0x${group}`), 0n);
  if (family.toLowerCase() !== "ipv4" || !isIPv4(address)) return undefined;
  return address.split(".").reduce((sum, byte) => (sum << 8n) | BigInt(byte), MAPPED);
}

/** @type {(text: string) => string[] | undefined} The groups of an IPv6 address, in hexadecimal. */
function groupsOf(text) {
  let address = text.replace(/%[\da-z.:-]+$/i, "");

  const tail = address.slice(address.lastIndexOf(":") + 1);
  if (isIPv4(tail)) {
    const hex = tail.split(".").map((byte) => Number(byte).toString(16).padStart(2, "0"));
    address = `${address.slice(0, -tail.length)}${hex[0]}${hex[1]}:${hex[2]}${hex[3]}`;
  }

  const halves = address.split("::").map((half) => (half ? half.split(":") : []));
  const given = halves.flat();
  if (halves.length > 2 || !given.every((group) => /^[\da-f]{1,4}$/i.test(group))) return undefined;

  const missing = GROUP_COUNT - given.length;
  if (halves.length === 1) return missing === 0 ? given : undefined;
  return missing > 0 ? [...halves[0], ..."0".repeat(missing), ...halves[1]] : undefined;
}

// The functions of `node:url` that are older than the class URL.

import { unavailable } from "../../errors.js";
import { withCode } from "./codes.js";
import * as querystring from "./querystring.js";

/** @typedef {Record<string, any>} Parts */

const FIELDS = ["protocol", "slashes", "auth", "host", "port", "hostname", "hash", "search", "query", "pathname", "path", "href"];
const SLASHED = /^(https?|ftp|gopher|file|wss?):$/;
const ESCAPED = /[\t\n\r "'<>\\^`{|}]/g;

/** @param {string} character */
const percentEncoded = (character) => `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;

export class Url {
  constructor() {
    for (const field of FIELDS) Object.assign(this, { [field]: null });
  }

  format() {
    return format(this);
  }

  /** @param {string} target */
  resolve(target) {
    return resolve(format(this), target);
  }
}

/** @param {string} domain */
export function domainToASCII(domain) {
  const hasMoreThanHost = /[@:]/.test(String(domain).replace(/^\[.*\]$/, ""));
  return hasMoreThanHost ? "" : (URL.parse(`ws://${domain}`)?.hostname ?? "");
}

/** @type {(text: string, parsesQuery?: boolean, slashesDenoteHost?: boolean) => Parts} */
export function parse(text, parsesQuery, slashesDenoteHost) {
  if (typeof text !== "string") throw new TypeError("url.parse needs a string");

  /** @type {Parts} */
  const url = new Url();
  let rest = text.replace(/^[\0- \xa0\ufeff]+|[\0- \xa0\ufeff]+$/g, "").replace(/^[^?#]*/, (start) => start.replaceAll("\\", "/"));
  const isPlainPath = !slashesDenoteHost && /^\/\/?(?!\/)[^?#@\s]*(\?[^#\s]*)?$/.test(rest);

  const [protocol = ""] = /^[a-z\d.+-]+:/i.exec(rest) ?? [];
  url.protocol = protocol.toLowerCase() || null;
  rest = rest.slice(protocol.length);

  if (!isPlainPath && url.protocol !== "javascript:") {
    if (rest.startsWith("//") && (slashesDenoteHost || protocol || /^\/\/[^@/]+@[^@/]/.test(rest))) url.slashes = true;
    if (url.slashes || (protocol && !SLASHED.test(protocol))) rest = takeHost(url, rest.slice(url.slashes ? 2 : 0));
    rest = rest.replace(ESCAPED, percentEncoded);
  }

  const [, pathname, search = null, hash = null] = /^([^?#]*)(\?[^#]*)?(#.*)?$/s.exec(rest) ?? [];
  Object.assign(url, { hash, search, query: parsesQuery ? querystring.parse(search?.slice(1)) : (search?.slice(1) ?? null) });
  url.pathname = pathname || (url.hostname && SLASHED.test(url.protocol) ? "/" : null);
  url.path = (url.pathname ?? "") + (search ?? "") || null;
  url.href = format(url);
  return url;
}

/** @type {(url: any, options?: Parts) => string} */
export function format(url, options) {
  if (typeof url === "string") return parse(url).href;
  if (url instanceof URL) return formatStandard(url, options ?? {});

  const protocol = prefixed(url.protocol?.replace(/:$/, ""), "", ":");
  const name = url.hostname?.includes(":") && url.hostname[0] !== "[" ? `[${url.hostname}]` : url.hostname;
  const address = url.host || (name ? name + prefixed(url.port, ":") : "");
  let host = address && prefixed(encodeURIComponent(url.auth || "").replaceAll("%3A", ":"), "", "@") + address;
  let pathname = (url.pathname || "").replace(/[#?]/g, percentEncoded);

  if (url.slashes || (host && SLASHED.test(protocol))) {
    host = `//${host}`;
    pathname = pathname && `/${pathname.replace(/^\//, "")}`;
  } else if (protocol === "file:") {
    host = "//";
  }

  const search = (url.search || prefixed(querystring.stringify(url.query), "?")).replaceAll("#", "%23");
  return protocol + host + pathname + search.replace(/^[^?]/, "?$&") + (url.hash || "").replace(/^[^#]/, "#$&");
}

/** @type {(from: string, to: string) => string} */
export function resolve(from, to) {
  const base = parse(from, false, true);
  const target = parse(to, false, true);
  if (target.protocol && target.protocol !== base.protocol && (target.host || !SLASHED.test(target.protocol))) return target.href;

  if (target.host && !target.protocol) {
    return format({ ...target, protocol: base.protocol, pathname: target.pathname ?? (SLASHED.test(base.protocol) && "/") });
  }

  const isUsual = base.protocol ? SLASHED.test(base.protocol) && base.host : !base.slashes && base.pathname?.[0] === "/";
  const hasOddPath = target.host ? /^[^/]/.test(target.pathname ?? "") : target.protocol || target.slashes;
  const paths = `${base.pathname}|${target.pathname}`;
  if (!isUsual || hasOddPath || (paths.includes("//") && /[/|]\./.test(paths))) {
    unavailable(`url.resolve("${from}", "${to}")`, "the base must be a web address or an absolute path")();
  }

  if (target.host) {
    const auth = target.auth ?? (target.host === base.host ? base.auth : null);
    return format({ ...target, auth, pathname: withoutDots(target.pathname) });
  }
  if (!target.pathname) return format({ ...base, search: target.search ?? base.search, hash: target.hash });

  const folder = target.pathname[0] === "/" ? "" : base.pathname.replace(/[^/]*$/, "");
  return format({ ...base, pathname: withoutDots(folder + target.pathname), search: target.search, hash: target.hash });
}

/** @type {(text: unknown, before: string, after?: string) => string} */
function prefixed(text, before, after = "") {
  return text ? before + text + after : "";
}

/** @type {(url: Parts, text: string) => string} Returns what follows the host. */
function takeHost(url, text) {
  const end = text.search(/[/?#]|$/);
  const authority = text.slice(0, end).replace(/[\t\n\r]/g, "");
  const at = authority.lastIndexOf("@");
  if (at >= 0) url.auth = decodeURIComponent(authority.slice(0, at));

  const [, host, excess] = /^([^ "%';<>\\^`{|}]*)(.*)$/s.exec(authority.slice(at + 1)) ?? [];
  const [, name, port] = /^(.*?)(?::(\d*))?$/s.exec(host) ?? [];
  const isIPv6 = /^\[.*\]$/.test(name);
  const ascii = /^[ -~]*$/.test(name) ? name.toLowerCase() : domainToASCII(name);
  if ((name && !ascii) || (!isIPv6 && /[[\]]/.test(name))) {
    throw withCode(new TypeError("Invalid URL"), "ERR_INVALID_URL");
  }
  if (!isIPv6 && name.includes(":")) unavailable(`url.parse with the host ${name}`, "the port must be a number")();

  Object.assign(url, { host: ascii + prefixed(port, ":"), port: port || null, hostname: isIPv6 ? ascii.slice(1, -1) : ascii });
  const rest = excess + text.slice(end);
  return isIPv6 && rest[0] !== "/" ? `/${rest}` : rest;
}

/** @type {(url: any, options: Parts) => string} */
function formatStandard(url, { auth = true, fragment = true, search = true, unicode = false }) {
  if (unicode) unavailable("the option unicode of url.format", "use domainToUnicode")();

  const copy = new URL(url);
  if (!auth) Object.assign(copy, { username: "", password: "" });
  if (!fragment) copy.hash = "";
  if (!search) copy.search = "";
  return copy.href;
}

/** @param {string} path */
function withoutDots(path) {
  const kept = [];
  for (const segment of path.split("/").slice(1)) {
    if (segment === "..") kept.pop();
    else if (segment !== ".") kept.push(segment);
  }

  if (/\/\.\.?$/.test(path)) kept.push("");
  return `/${kept.join("/")}`;
}

// `util.MIMEType`, after the MIME Sniffing standard.

import { withCode } from "./codes.js";

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;
const VALUE = /^[\t -~\x80-\xff]*$/;
const PARAMETER = /;[\t\n\r ]*([^;=]*)(?:=(?:"((?:\\.|\\$|[^"\\])*)"?[^;]*|([^;]*)))?/gs;

export class MIMEParams {
  /** @type {Map<string, string>} */
  #values = new Map();

  /** @param {string} name */
  get(name) {
    return this.#values.get(name) ?? null;
  }

  /** @param {string} name */
  has(name) {
    return this.#values.has(name);
  }

  /** @type {(name: string, value: string) => void} */
  set(name, value) {
    this.#values.set(checked(name, TOKEN, "parameter name"), checked(value, VALUE, "parameter value"));
  }

  /** @param {string} name */
  delete(name) {
    this.#values.delete(name);
  }

  entries() {
    return this.#values.entries();
  }

  keys() {
    return this.#values.keys();
  }

  values() {
    return this.#values.values();
  }

  [Symbol.iterator]() {
    return this.entries();
  }

  toString() {
    return [...this].map(([name, value]) => `${name}=${TOKEN.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&")}"`}`).join(";");
  }

  toJSON() {
    return String(this);
  }
}

export class MIMEType {
  #params = new MIMEParams();

  /** @param {string} text */
  constructor(text) {
    const [, type = "", subtype = "", rest = ""] = /^([^/]*)\/([^;]*)(.*)$/s.exec(String(text).trim()) ?? [];
    this.type = checked(type, TOKEN, "type").toLowerCase();
    this.subtype = checked(subtype.trimEnd(), TOKEN, "subtype").toLowerCase();

    for (const [, given, quoted, bare] of rest.matchAll(PARAMETER)) {
      const name = given.toLowerCase();
      const value = quoted?.replace(/\\(.)/gs, "$1") ?? (bare?.trimEnd() || undefined);
      if (value !== undefined && TOKEN.test(name) && VALUE.test(value) && !this.#params.has(name)) this.#params.set(name, value);
    }
  }

  get essence() {
    return `${this.type}/${this.subtype}`;
  }

  get params() {
    return this.#params;
  }

  toString() {
    return [this.essence, String(this.#params)].filter(Boolean).join(";");
  }

  toJSON() {
    return String(this);
  }
}

/** @type {(text: string, pattern: RegExp, what: string) => string} */
function checked(text, pattern, what) {
  if (pattern.test(text)) return String(text);
  throw withCode(new TypeError(`The MIME syntax for a ${what} in "${text}" is invalid`), "ERR_INVALID_MIME_SYNTAX");
}

// Gives QuickJS the globals and the built-in modules that code written for Node expects.

import "core-js/modules/web.structured-clone.js";
import EventEmitter from "events";
import path from "path-browserify";
import punycode from "punycode/punycode.js";

import { unavailable } from "../errors.js";
import * as millstream from "../index.js";
import { stringifyWithBigInt } from "../json.js";
import { Buffer, isAscii, isUtf8Bytes } from "./buffer.js";
import { console, streamTo } from "./console.js";
import * as crypto from "./crypto.js";
import { installDate } from "./date.js";
import { TextDecoder, TextEncoder } from "./encoding.js";
import { installIntl } from "./intl.js";
import { assert, strict } from "./node/assert.js";
import * as ciphers from "./node/ciphers.js";
import * as net from "./node/net.js";
import * as querystring from "./node/querystring.js";
import { StringDecoder } from "./node/string-decoder.js";
import * as url from "./node/url.js";
import * as util from "./node/util.js";
import { watchPromises } from "./promises.js";
import { random } from "./random.js";
import { URL, URLSearchParams } from "./url.js";
import * as zlib from "./zlib.js";

/** The plugin's own frames must be among them, also below those of a library. */
const STACK_FRAMES_MAX = 32;

const { atob, btoa, performance } = /** @type {any} */ (globalThis);

const process = {
  env: {},
  argv: [],
  versions: {},
  stdout: streamTo("info"),
  stderr: streamTo("warn"),
  cwd: unavailable("process.cwd", "it has no files"),
  exit: unavailable("process.exit", "throw an error"),
  nextTick: unavailable("process.nextTick"),
  getBuiltinModule,
};

/** @type {Record<string, any>} */
export const MODULES = {
  millstream: { ...millstream },
  "node:assert": assert,
  "node:assert/strict": strict,
  "node:buffer": { Buffer, atob, btoa, isAscii, isUtf8: isUtf8Bytes },
  "node:crypto": { ...crypto, ...ciphers },
  "node:events": EventEmitter,
  "node:net": { ...net },
  "node:os": { EOL: "\n", endianness: () => "LE" },
  "node:path": path,
  "node:path/posix": path,
  "node:perf_hooks": { performance },
  "node:process": process,
  "node:punycode": punycode,
  "node:querystring": { ...querystring },
  "node:string_decoder": { StringDecoder },
  "node:url": { URL, URLSearchParams, ...url, domainToUnicode },
  "node:util": { ...util },
  "node:util/types": util.types,
  "node:zlib": { ...zlib },
};

/**
 * @param {string} name With or without `node:`.
 * @returns {any}
 */
export function getBuiltinModule(name) {
  return Object.hasOwn(MODULES, name) ? MODULES[name] : MODULES[`node:${name}`];
}

/** @param {string} domain */
function domainToUnicode(domain) {
  return punycode.toUnicode(url.domainToASCII(domain));
}

Object.assign(globalThis, { Buffer, TextDecoder, TextEncoder, URL, console, process });
Object.assign(globalThis, {
  global: globalThis,
  crypto: crypto.webcrypto,
  fetch: unavailable("fetch", "it has no network"),
  WebSocket: unavailable("WebSocket", "it has no network"),
});
for (const name of ["setTimeout", "setInterval", "setImmediate", "queueMicrotask"]) {
  Object.assign(globalThis, { [name]: unavailable(name, "a transform can use setTimer") });
}

Object.assign(Error, { stackTraceLimit: STACK_FRAMES_MAX });
JSON.stringify = stringifyWithBigInt;
Math.random = random;
installDate();
installIntl();
watchPromises();

// Gives QuickJS the globals and the built-in modules that code written for Node expects.

import "core-js/modules/web.structured-clone.js";
import "core-js/modules/web.url.js";
import "core-js/modules/web.url.can-parse.js";
import "core-js/modules/web.url.parse.js";
import "core-js/modules/web.url.to-json.js";
import "core-js/modules/web.url-search-params.js";
import EventEmitter from "events";
import path from "path-browserify";

import { unavailable } from "../errors.js";
import * as millstream from "../index.js";
import { stringifyWithBigInt } from "../json.js";
import { Buffer } from "./buffer.js";
import { console, format, streamTo } from "./console.js";
import * as crypto from "./crypto.js";
import { installDate } from "./date.js";
import { TextDecoder, TextEncoder } from "./encoding.js";
import { inspect } from "./inspect.js";
import { installIntl } from "./intl.js";
import { random } from "./random.js";
import * as zlib from "./zlib.js";

/** The plugin's own frames must be among them, also below those of a library. */
const STACK_FRAMES_MAX = 32;

const { URL, URLSearchParams, atob, btoa, performance } = /** @type {any} */ (globalThis);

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
  "node:buffer": { Buffer, atob, btoa },
  "node:crypto": { ...crypto },
  "node:events": EventEmitter,
  "node:path": path,
  "node:perf_hooks": { performance },
  "node:process": process,
  "node:url": { URL, URLSearchParams },
  "node:util": { TextDecoder, TextEncoder, format, inherits, inspect },
  "node:zlib": { ...zlib },
};

/**
 * @param {string} name With or without `node:`.
 * @returns {any}
 */
export function getBuiltinModule(name) {
  return Object.hasOwn(MODULES, name) ? MODULES[name] : MODULES[`node:${name}`];
}

/** @type {(child: Function, parent: Function) => void} Many CommonJS packages call this while they load. */
function inherits(child, parent) {
  Object.assign(child, { super_: parent });
  Object.setPrototypeOf(child.prototype, parent.prototype);
}

Object.assign(globalThis, { Buffer, TextDecoder, TextEncoder, console, process });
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

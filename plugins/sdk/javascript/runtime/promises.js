// Fails a call whose promises would lose a result or an exception.
//
// The engine runs the callbacks of promises only during a build, and reports no unhandled rejection. Its own async
// functions cannot be watched, so a build rewrites them to use `Promise`, and a script cannot have one.

import { framesOf } from "../errors.js";
import { imports } from "../host.js";

/** @import { TopLevel } from "./top-level.js" */

const IMPORTING_LINE = /^import\b|\brequire\(|\bfrom ["']/;
const { then } = Promise.prototype;

/** @type {{ error: unknown } | undefined} The first since the last check. Throwing it at once would only reject a promise. */
let loss;
/** @type {TopLevel | undefined} */
let observer;

export function watchPromises() {
  const watched = new Proxy(Promise, {
    construct(target, [executor], subclass) {
      const promise = Reflect.construct(target, [notingRejection(executor)], subclass);
      observer?.onCreated(promise);
      return promise;
    },
  });

  Object.assign(globalThis, { Promise: watched });
  Object.assign(Promise.prototype, {
    constructor: watched,
    // oxlint-disable-next-line no-thenable
    then(/** @type {any} */ fulfilled, /** @type {any} */ rejected) {
      const waiter = fulfilled ? neverRuns() : undefined;
      if (waiter) note(waiter);
      observer?.onFollowed(/** @type {any} */ (this), waiter);
      return then.call(this, fulfilled, rejected);
    },
  });
}

/** Throws if code has waited for a promise, or has rejected one. */
export function checkPromises() {
  const found = loss;
  forgetPromises();
  if (found) throw found.error;
}

export function forgetPromises() {
  loss = undefined;
}

/** @param {TopLevel | undefined} topLevel */
export function observePromises(topLevel) {
  observer = topLevel;
}

/**
 * Like `then`, but it does not count as waiting, and makes no promise that is observed.
 * @param {Promise<unknown>} promise A new one.
 * @param {(rejection?: { error: unknown }) => void} callback
 */
export function onSettled(promise, callback) {
  // Without a constructor, `then` uses the engine's own.
  Object.defineProperty(promise, "constructor", { value: undefined, configurable: true });
  then.call(promise, () => callback(), (error) => callback({ error }));
  Reflect.deleteProperty(promise, "constructor");
}

export function neverRuns() {
  return new Error("a plugin cannot wait, so the code after `await` or in `then` would never run");
}

/**
 * Libraries try out promises while they are imported, which loses nothing.
 * @param {unknown} error
 */
export function isOfImport(error) {
  return !imports.context && framesOf(error).every(({ code }) => IMPORTING_LINE.test(code));
}

/** @param {unknown} error */
function note(error) {
  if (!loss && !isOfImport(new Error())) loss = { error };
}

/** @param {any} executor */
function notingRejection(executor) {
  if (typeof executor !== "function") return executor;

  return (/** @type {unknown} */ resolve, /** @type {(error: unknown) => void} */ reject) => {
    const noteAndReject = (/** @type {unknown} */ error) => {
      note(error);
      reject(error);
    };

    try {
      executor(resolve, noteAndReject);
    } catch (error) {
      noteAndReject(error);
    }
  };
}

// Fails a call whose promises would lose a result or an exception.
//
// The engine runs the callbacks of promises only during a build, and reports no unhandled rejection. Its own async
// functions cannot be watched, so a build rewrites them to use `Promise`, and a script cannot have one.

import { framesOf } from "../errors.js";
import { imports } from "../host.js";

const IMPORTING_LINE = /^import\b|\brequire\(|\bfrom ["']/;

/** @type {{ error: unknown } | undefined} The first since the last check. Throwing it at once would only reject a promise. */
let loss;

export function watchPromises() {
  const { then } = Promise.prototype;
  const watched = new Proxy(Promise, {
    construct: (target, [executor], subclass) => Reflect.construct(target, [notingRejection(executor)], subclass),
  });

  Object.assign(globalThis, { Promise: watched });
  Object.assign(Promise.prototype, {
    constructor: watched,
    // oxlint-disable-next-line no-thenable
    then(/** @type {any} */ fulfilled, /** @type {any} */ rejected) {
      if (fulfilled) note(new Error("a plugin cannot wait, so the code after `await` or in `then` would never run"));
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

/**
 * Libraries try out promises while they are imported, which loses nothing.
 * @param {unknown} error
 */
function note(error) {
  if (loss) return;

  const isImporting = !imports.context && framesOf(new Error()).every(({ code }) => IMPORTING_LINE.test(code));
  if (!isImporting) loss = { error };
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

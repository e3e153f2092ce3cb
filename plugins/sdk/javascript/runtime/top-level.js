// Finishes the work that a top level with `await` has started, and finds what it has lost.
//
// The engine runs callbacks during a build, so waiting is no mistake there. Two things are: a rejection that nobody
// handles, and a callback of a promise that never settles.

import { forgetPromises, isOfImport, neverRuns, observePromises, onSettled } from "./promises.js";

/**
 * @typedef {object} Unfulfilled
 * @property {Error} origin Its stack says who made the promise.
 * @property {boolean} isFollowed Whether another promise or a callback takes its outcome.
 * @property {Error} [waiter] Its stack says who waits for the value.
 * @property {{ error: unknown }} [rejection]
 */

/** The engine does not show its queue of callbacks. It is empty if no promise has settled for this many turns. */
const QUIET_TURNS = 100;
const TURNS_MAX = 1_000_000;

export class TopLevel {
  /** @type {Map<Promise<unknown>, Unfulfilled>} */
  #promises = new Map();
  #quietTurns = 0;

  /** Observes all promises from now on. */
  constructor() {
    observePromises(this);
  }

  /** @param {Promise<unknown>} promise */
  onCreated(promise) {
    /** @type {Unfulfilled} */
    const entry = { origin: neverRuns(), isFollowed: false };
    this.#promises.set(promise, entry);

    onSettled(promise, (rejection) => {
      this.#quietTurns = 0;
      if (rejection) entry.rejection = rejection;
      else this.#promises.delete(promise);
    });
  }

  /**
   * @param {Promise<unknown>} promise
   * @param {Error} [waiter] Absent if the callback only catches.
   */
  onFollowed(promise, waiter) {
    const entry = this.#promises.get(promise);
    if (!entry) return;

    entry.isFollowed = true;
    entry.waiter ??= waiter;
  }

  /** Ends the observation of a top level that has not waited. The usual rules of a call apply to it. */
  leave() {
    observePromises(undefined);
  }

  /**
   * Runs the callbacks, and ends the observation.
   * @returns {Promise<{ error: unknown } | undefined>} The first loss.
   */
  async finish() {
    for (let turn = 0; turn < TURNS_MAX && this.#quietTurns < QUIET_TURNS; turn++) {
      this.#quietTurns++;
      // oxlint-disable-next-line no-await-in-loop
      await turn;
    }

    this.leave();
    forgetPromises();
    if (this.#quietTurns < QUIET_TURNS) return { error: new Error(`the top level has not finished after ${TURNS_MAX} awaits`) };
    return this.#unhandledRejection() ?? this.#endlessWait();
  }

  #unhandledRejection() {
    for (const { rejection, isFollowed, origin } of this.#promises.values()) {
      if (rejection && !isFollowed && !(isOfImport(origin) && isOfImport(rejection.error))) return rejection;
    }
    return undefined;
  }

  #endlessWait() {
    for (const { rejection, waiter, origin } of this.#promises.values()) {
      const error = !rejection && waiter && [waiter, origin].find((place) => !isOfImport(place));
      if (error) return { error };
    }
    return undefined;
  }
}

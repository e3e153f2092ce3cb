// Runs the top level of a bundled plugin during the build, so that an instance starts with its libraries loaded.
//
// A top level that reads the clock, draws a random number or prints runs again in each instance.

import { locateWith, report, unavailable } from "../errors.js";
import { missed } from "../host.js";
import { asPlugin } from "../plugin.js";
import { Row } from "../rows.js";
import { findClassesWith } from "../stored.js";
import { getBuiltinModule } from "./globals.js";
import { checkPromises, forgetPromises } from "./promises.js";

/** @import { Plugin } from "../plugin.js" */
/** @import { Lines } from "../compiler/bundle.js" */
/** @typedef {{ builtIn: typeof builtIn, exported?: unknown, error?: unknown, find?: (name: string) => any }} Run */

/** The bundler adds a number to a name that several files declare. The plugin's own files come last. */
const SUFFIXES = [9, 8, 7, 6, 5, 4, 3, 2, ""];
const PROMISE_TURNS = 100_000;

/**
 * @param {(run: Run) => Promise<void>} bundle
 * @param {Lines} lines
 * @returns {Promise<() => Plugin>}
 */
export async function snapshot(bundle, lines) {
  locateWith((file, line, column) => {
    const positions = file.endsWith("/bundle.js") ? lines[line] : undefined;
    return (positions?.findLast(({ start }) => start < column) ?? positions?.[0])?.source;
  });

  /** @type {Run} */
  const run = { builtIn };
  missed.clear();
  const finished = bundle(run);
  const hasWaited = !("exported" in run);
  await finished;
  if (hasWaited) await finishPromises();

  const plugin = pluginOf(run);
  // An instance cannot wait, so it cannot repeat such a top level.
  if (hasWaited && missed.has("random")) throw "a top level with `await` cannot draw random numbers; do so in `start`";
  if (hasWaited || missed.size === 0) return () => plugin;

  return () => {
    const again = { builtIn };
    bundle(again);
    return pluginOf(again);
  };
}

/** Source for the SDK of release 0.3.0 may calculate with any number of `row.json()`, and a BigInt would throw there. */
export function roundLargeIntegers() {
  const exact = Row.prototype.json;

  Row.prototype.json = function json() {
    try {
      return JSON.parse(this.text());
    } catch {
      // It fails too, with the SDK's own message.
      return exact.call(this);
    }
  };
}

/** A top level with `await` may also have started work that it does not wait for. */
async function finishPromises() {
  // oxlint-disable-next-line no-await-in-loop
  for (let turn = 0; turn < PROMISE_TURNS; turn++) await turn;
  forgetPromises();
}

/** @param {Run} run */
function pluginOf(run) {
  findClassesWith((name) => SUFFIXES.map((suffix) => run.find?.(name + suffix)).find((found) => found?.name === name));

  try {
    if ("error" in run) throw run.error;
    checkPromises();
    return asPlugin(run.exported);
  } catch (error) {
    throw report(error);
  }
}

/**
 * Libraries import more than they use, so a missing function fails only when it is called.
 * @param {string} name
 * @param {string[]} functions Those that the module has in Node.
 * @param {string[]} others Its other members.
 */
function builtIn(name, functions, others) {
  const module = getBuiltinModule(name) ?? unavailable(name);
  for (const member of functions) module[member] ??= unavailable(`${name}.${member}`);

  if (!getBuiltinModule(name)) {
    for (const member of others) Object.defineProperty(module, member, { get: unavailable(`${name}.${member}`) });
  }
  return module;
}

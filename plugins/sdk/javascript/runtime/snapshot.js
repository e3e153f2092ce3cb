// Runs the top level of a bundled plugin during the build, so that an instance starts with its libraries loaded.
//
// A top level that reads the clock, draws a random number or prints runs again in each instance.

import { locateWith, report, unavailable } from "../errors.js";
import { missed } from "../host.js";
import { asPlugin } from "../plugin.js";
import { Row } from "../rows.js";
import { findClassesWith } from "../stored.js";
import { getBuiltinModule } from "./globals.js";
import { checkPromises } from "./promises.js";
import { TopLevel } from "./top-level.js";

/** @import { Plugin } from "../plugin.js" */
/** @import { Lines } from "../compiler/bundle.js" */
/** @typedef {{ builtIn: typeof builtIn, exported?: unknown, error?: unknown, find?: (name: string) => any }} Run */

/** The bundler adds a number to a name that several files declare. The plugin's own files come last. */
const SUFFIXES = [9, 8, 7, 6, 5, 4, 3, 2, ""];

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
  const topLevel = new TopLevel();
  bundle(run);

  const hasWaited = !("exported" in run);
  if (hasWaited) {
    const loss = await topLevel.finish();
    if (loss && !("error" in run)) throw report(loss.error);
  } else {
    topLevel.leave();
  }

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

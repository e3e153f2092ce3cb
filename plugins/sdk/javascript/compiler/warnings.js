// Warns of what the project's own source uses of Node's modules, and plugins lack.
//
// These are no errors, because code can import a function and never call it. Many libraries do.

import { runInNewContext } from "node:vm";

import { build } from "esbuild";

import { SDK } from "./component.js";
import { lateImports } from "./late.js";

/** @import { Lines } from "./bundle.js" */

const DEFINITION = /var (\w+) = __commonJS\(\{\s*"built-in:([^"]+)"/g;
const BINDING = /(?:var|let|const) ([\w$]+) = (?:__toESM\()?(require_\w+)\(\)(?:, 1)?\)?;/g;
const STRING_OR_MEMBER = /"(?:\\.|[^"\\])*"|(?<![\w$.])([\w$]+)(?:\.default)?\.([\w$]+)/g;

/** @type {Promise<Record<string, object>> | undefined} */
let loading;

/** @param {string} name Without `node:`. */
export async function moduleWarning(name) {
  const modules = await (loading ??= builtIns());
  if (modules[`node:${name}`]) return undefined;

  const names = Object.keys(modules).filter((other) => other.startsWith("node:"));
  return `node:${name} is not available in a plugin, so using it throws; the modules are ${names.join(", ")}`;
}

/**
 * The bundler writes each use of an import as a member of a variable that holds the module.
 * @type {(code: string, lines: Lines) => Promise<string[]>}
 */
export async function memberWarnings(code, lines) {
  // The project's own source has imported no module of Node.
  if (!loading) return [];

  const modules = await loading;
  const loaders = new Map([...code.matchAll(DEFINITION)].map(([, loader, name]) => [loader, name]));
  const variables = new Map([...code.matchAll(BINDING)].map(([, variable, loader]) => [variable, loaders.get(loader)]));
  const texts = code.split("\n");

  const warnings = new Set();
  for (const [number, positions] of Object.entries(lines)) {
    for (const { 1: variable, 2: member, index } of texts[Number(number) - 1].matchAll(STRING_OR_MEMBER)) {
      const name = variables.get(variable);
      const module = name && modules[`node:${name}`];
      if (!module || member === "default" || member in module) continue;

      const { file, line } = (positions.findLast(({ start }) => start <= index) ?? positions[0]).source;
      warnings.add(`${file}:${line}: node:${name} has no ${member} in a plugin; it has ${Object.keys(module).join(", ")}`);
    }
  }
  return [...warnings];
}

/** The runtime changes globals, so it gets its own. */
async function builtIns() {
  const options = { absWorkingDir: SDK, entryPoints: ["runtime/globals.js"], bundle: true, globalName: "runtime", write: false };
  const [{ text }] = (await build({ ...options, plugins: [lateImports] })).outputFiles;
  return runInNewContext(`${text}; runtime.MODULES`, { performance: { now: () => 0 } });
}

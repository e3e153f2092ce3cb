// Bundles a plugin and its libraries into one function, which runtime/snapshot.js calls.

import { createRequire, isBuiltin } from "node:module";

import { decode } from "@jridgewell/sourcemap-codec";
import { build, transform } from "esbuild";

import { excerpt } from "../errors.js";
import * as sdk from "../index.js";
import { memberWarnings, moduleWarning } from "./warnings.js";

/** @import { Position } from "../errors.js" */
/** @typedef {Record<number, { start: number, source: Position }[]>} Lines The sources of each line of the bundle. */

const NAMESPACE = "built-in";
const BEFORE = `export default [async ($millstream) => { try {
$millstream.find = ($name) => { try { return eval($name); } catch {} };`;
const AFTER = "} catch (error) { $millstream.error = error; } }][0];";

/**
 * @param {string} file
 * @returns {Promise<{ code: string, lines: Lines }>}
 */
export async function bundle(file) {
  const { outputFiles } = await build({
    stdin: { contents: `import plugin from "./${file}"; $millstream.exported = plugin;`, resolveDir: "." },
    banner: { js: BEFORE },
    footer: { js: AFTER },
    plugins: [{ name: NAMESPACE, setup: provideBuiltIns }],
    // For a browser, the bundler would set this variable.
    define: { "process.env.NODE_ENV": "undefined" },
    logOverride: { "suspicious-define": "silent" },
    supported: { decorators: false, "import-attributes": false },
    outfile: "bundle.js",
    bundle: true,
    format: "esm",
    keepNames: true,
    sourcemap: "inline",
    write: false,
  });

  // See runtime/promises.js. The bundler cannot rewrite an `await` at the top level, which is in a function only now.
  const { code, map } = await transform(outputFiles[0].text, { supported: { "async-await": false }, sourcemap: true });

  const lines = ownLines(JSON.parse(map));
  for (const warning of await memberWarnings(code, lines)) process.stderr.write(`warning: ${warning}\n`);

  return { code, lines };
}

/** @param {any} bundler */
function provideBuiltIns(bundler) {
  bundler.onResolve({ filter: /^[a-z]/ }, async (/** @type {any} */ { path, kind, importer, resolveDir, pluginData }) => {
    if (path === "millstream") return { path, namespace: NAMESPACE };
    if (!isBuiltin(path) || pluginData) return undefined;

    // A package can stand in for a module of Node. The SDK's own Buffer must stay the only one.
    const installed = await bundler.resolve(path, { kind, resolveDir, pluginData: true });
    if (installed.errors.length === 0 && path !== "buffer") return undefined;

    const name = path.replace("node:", "");
    const text = /[\\/]node_modules[\\/]/.test(importer) ? undefined : await moduleWarning(name);
    return { path: name, namespace: NAMESPACE, warnings: text ? [{ text }] : [] };
  });

  bundler.onLoad({ filter: /./, namespace: NAMESPACE }, (/** @type {{ path: string }} */ { path }) => {
    if (path === "millstream") {
      return { contents: `export const { ${Object.keys(sdk)} } = $millstream.builtIn("millstream", [], []);` };
    }

    const module = createRequire(import.meta.url)(`node:${path}`);
    const functions = Object.keys(module).filter((name) => typeof module[name] === "function");
    const others = Object.keys(module).filter((name) => !functions.includes(name));
    return { contents: `module.exports = $millstream.builtIn(...${JSON.stringify([path, functions, others])});` };
  });
}

/** @param {{ sources: string[], sourcesContent: (string | null)[], mappings: string }} map */
function ownLines({ sources, sourcesContent, mappings }) {
  const texts = sources.map((file, index) => {
    const isOwn = /\.[cm]?[jt]sx?$/.test(file) && !file.includes("node_modules/");
    return isOwn ? sourcesContent[index]?.split("\n") : undefined;
  });

  /** @type {Lines} */
  const lines = {};
  for (const [index, segments] of decode(mappings).entries()) {
    // The indentation of a line is mapped to the source of the line before it.
    const own = segments.length > 1 && segments[0][0] === 0 ? segments.slice(1) : segments;

    for (const [start, file, line] of own) {
      const text = texts[file]?.[line];
      if (text === undefined || lines[index + 1]?.at(-1)?.source.line === line + 1) continue;

      lines[index + 1] ??= [];
      lines[index + 1].push({ start, source: { file: sources[file], line: line + 1, code: excerpt(text) } });
    }
  }
  return lines;
}

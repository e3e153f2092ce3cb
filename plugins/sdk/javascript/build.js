// Compiles plugin.js in the current directory to build/plugin.wasm. `millstream wasm build` runs this with Node.

import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";

/** The imports and exports of each world, in addition to those that all worlds have. */
const WORLDS = {
  processor: [["output", "state", "timers"], ["processing"]],
  "window-aggregator": [["output"], ["aggregation"]],
  "keyed-aggregator": [["output"], ["aggregation", "keying"]],
  joiner: [["output"], ["joining"]],
  validator: [[], ["validation"]],
};

const { default: plugin } = await import(pathToFileURL("plugin.js"));
if (!WORLDS[plugin?.world]) {
  console.error("plugin.js needs `export default` with the result of transform, aggregator, joiner or validator");
  process.exit(1);
}
const [ownImports, ownExports] = WORLDS[plugin.world];
const imports = ["context", "conversions", "log", "metrics", ...ownImports];
const entry = [
  ...imports.map((name) => `import * as ${name} from "millstream:plugin/${name}@0.1.0";`),
  'import { adapt } from "millstream/exports.js";',
  'import plugin from "../plugin.js";',
  `export const { lifecycle, ${ownExports} } = adapt(plugin, { ${imports} });`,
];
mkdirSync("build", { recursive: true });
writeFileSync("build/entry.js", `${entry.join("\n")}\n`);

const wit = fileURLToPath(new URL("wit", import.meta.url));
const options = ["--wit", wit, "--world", plugin.world, "--js", "build/entry.js", "--output", "build/plugin.wasm"];
const compiled = spawnSync("node_modules/.bin/componentize-qjs", [...options, "--sync", "--stub-wasi"], {
  stdio: "inherit",
});
if (compiled.error) throw compiled.error;
process.exit(compiled.status ?? 1);

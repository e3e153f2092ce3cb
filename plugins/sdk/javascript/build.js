// Compiles plugin.ts or plugin.js in the current directory to build/plugin.wasm. `millstream wasm build` runs this.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { bundle } from "./compiler/bundle.js";
import { SDK, compile } from "./compiler/component.js";

const SECTION = "millstream-program";
/** The plugin is in the snapshot, but only this custom section makes the host call `load`, which tells it the kind. */
const EMPTY_PROGRAM = Buffer.from([0, SECTION.length + 1, SECTION.length, ...Buffer.from(SECTION)]);

try {
  const files = ["plugin.ts", "plugin.js"].filter(existsSync);
  if (files.length !== 1) throw new Error("the project needs either plugin.js or plugin.ts");

  // `trim` also removes a byte order mark.
  const manifest = JSON.parse(readFileSync("package.json", "utf8").trim());

  const { code, lines } = await bundle(files[0]);
  const loader = `
    import { roundLargeIntegers, snapshot } from "./runtime/snapshot.js";
    import bundle from "./bundle.js";
    ${manifest.millstream?.bigint ? "" : "roundLargeIntegers();"}
    const load = await snapshot(bundle, ${JSON.stringify(lines)}).catch((text) => {
      throw Object.assign(new Error(text), { stack: "" });
    });`;
  const component = await compile(join(SDK, "wit/millstream.wit"), loader, { "bundle.js": code });

  mkdirSync("build", { recursive: true });
  writeFileSync("build/plugin.wasm", Buffer.concat([component, EMPTY_PROGRAM]));
} catch (error) {
  // The bundler has printed its own errors.
  if (!error.errors) console.error(error.message.replace(/^.*module evaluation: (Error: )?/s, ""));
  process.exitCode = 1;
}

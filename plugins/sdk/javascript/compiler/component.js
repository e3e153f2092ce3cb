// Compiles JavaScript and the SDK to a component of the WIT world `interpreter`.

import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { componentize } from "componentize-qjs";
import { build } from "esbuild";

import { lateImports } from "./late.js";

export const SDK = dirname(dirname(fileURLToPath(import.meta.url)));

const IMPORTS = ["context", "conversions", "log", "metrics", "output", "state", "timers"];
const EXPORTS = "interpreting, lifecycle, processing, aggregation, keying, joining, validation, partitioning, coding";
const WASI_VERSION = "0.2.12";
const WORLD = `
package millstream:javascript;

world javascript {
  include millstream:plugin/interpreter@0.1.0;
  import wasi:random/random@${WASI_VERSION};
}`;
const RANDOM = `
package wasi:random@${WASI_VERSION};

interface random {
  get-random-bytes: func(len: u64) -> list<u8>;
}`;

/**
 * @param {string} wit The path of millstream.wit.
 * @param {string} loader Code that defines `load` for `adapt`. Its imports are relative to the SDK.
 * @param {Record<string, string>} modules Files that the loader can import. Their lines stay as they are.
 * @returns {Promise<Uint8Array>}
 */
export async function compile(wit, loader, modules = {}) {
  const entry = `
    ${IMPORTS.map((name) => `import * as ${name} from "millstream:plugin/${name}@0.1.0";`).join("\n")}
    import * as random from "wasi:random/random@${WASI_VERSION}";
    import { adapt } from "./exports.js";
    ${loader}
    export const { ${EXPORTS} } = adapt({ ${IMPORTS}, random }, load);`;
  const { outputFiles } = await build({
    stdin: { contents: entry, resolveDir: SDK },
    external: ["millstream:*", "wasi:*", ...Object.keys(modules).map((name) => `./${name}`)],
    plugins: [lateImports],
    bundle: true,
    format: "esm",
    charset: "utf8",
    minify: true,
    write: false,
  });

  const folder = mkdtempSync(join(tmpdir(), "millstream-javascript-"));
  try {
    // The engine keeps the text of the first module, so that one is short.
    const jsSource = `export * from "./sdk.js"; (${clearFreeMemory})();`;
    const scripts = { ...modules, "main.js": jsSource, "sdk.js": outputFiles[0].text };
    const files = { ...scripts, "wit/world.wit": WORLD, "wit/deps/random.wit": RANDOM };
    mkdirSync(join(folder, "wit/deps"), { recursive: true });
    copyFileSync(wit, join(folder, "wit/deps/millstream.wit"));
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);

    const paths = { witPath: join(folder, "wit"), jsPath: join(folder, "main.js"), moduleRoot: folder };
    return (await componentize({ ...paths, jsSource, sync: true })).component;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Runs in the engine. Its parser leaves data in freed memory, which would be part of the snapshot. Zeros are not. */
function clearFreeMemory() {
  const bytesOfEachSize = 1 << 20;
  const sizes = [32768, 4096, 640];
  return sizes.map((size) => Array.from({ length: bytesOfEachSize / size }, () => new ArrayBuffer(size)));
}

// Keeps a rarely used library as text, which takes a sixth of the room of loaded code in the snapshot.
//
// `import library from "./late/aes.js?late"` gives a function that loads the file on its first call, and returns its exports.

import { build } from "esbuild";

export const lateImports = {
  name: "late",

  /** @param {any} bundler */
  setup(bundler) {
    bundler.onLoad({ filter: /[\\/]late[\\/]/ }, async (/** @type {{ path: string, suffix: string }} */ { path, suffix }) => {
      if (suffix !== "?late") return undefined;

      // On one line, so that no frame of a stack looks like a line of a script.
      const layout = { minify: true, legalComments: "none", supported: { "template-literal": false } };
      const { outputFiles } = await build({ ...layout, entryPoints: [path], bundle: true, globalName: "library", write: false });

      const text = JSON.stringify(`"use strict";${outputFiles[0].text.trim()};library`);
      return { contents: `const text = ${text}; let library; export default () => (library ??= (0, eval)(text));` };
    });
  },
};

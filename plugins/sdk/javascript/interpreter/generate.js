// Writes interpreter.wasm.gz. Run it through plugins/javascript-interpreter, which also records the source digest.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { SDK, compile } from "../compiler/component.js";

const wit = join(SDK, "../../../wit/millstream.wit");
const component = await compile(wit, 'import { load } from "./interpreter/program.js";');
// The result of Node's own zlib is 4% larger.
const compressed = execFileSync("gzip", ["-9n"], { input: component, maxBuffer: component.length });
writeFileSync(join(SDK, "interpreter.wasm.gz"), compressed);

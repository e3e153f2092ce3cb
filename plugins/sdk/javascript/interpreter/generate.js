// Writes interpreter.wasm.gz. Run it through plugins/javascript-interpreter, which also records the source digest.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { SDK, compile } from "../compiler/component.js";

const wit = join(SDK, "../../../wit/millstream.wit");
const component = await compile(wit, 'import { load } from "./interpreter/program.js";');
writeFileSync(join(SDK, "interpreter.wasm.gz"), gzipSync(component, { level: 9 }));

// Loads the interpreter's program: one line of JSON, and then the text of a script.
//
//   {"file":"script.js"}                                              a plugin of any kind
//   {"file":"script","step":{"state":true,"expire_after_ms":null}}    the code of a pipeline's `script` step

import { framesOf, locateWith, report } from "../errors.js";
import { imports } from "../host.js";
import { asPlugin } from "../plugin.js";
import { checkPromises } from "../runtime/promises.js";
import { toText } from "../text.js";
import { Script, ScriptError } from "./script.js";
import { scriptStep } from "./step.js";

/**
 * Throws `FILE:LINE:COLUMN: message` to refuse the program.
 * @param {Uint8Array} program
 */
export function load(program) {
  const headerEnd = program.indexOf("\n".charCodeAt(0));
  let file = "script";

  try {
    const header = JSON.parse(toText(program.subarray(0, headerEnd)));
    file = header.file;

    const script = new Script(toText(program.subarray(headerEnd + 1)));
    locateWith((...reported) => {
      const found = script.locate(...reported);
      if (!found) return undefined;

      // Running code knows its line in a pipeline's file, but not its indentation. A plugin does not declare this setting.
      const linesAbove = imports.context?.config("script_lines_above");
      return linesAbove ? { file, line: found.line + Number(linesAbove), code: found.code } : { file, ...found };
    });

    const exported = script.run();
    checkPromises();
    return header.step ? scriptStep(exported, header.step) : asPlugin(exported);
  } catch (error) {
    const { line = 1, column = 1 } = error instanceof ScriptError ? error.position : (framesOf(error)[0] ?? {});
    throw `${file}:${line}:${column}: ${report(error, []).replace(/^Error: /, "")}`;
  }
}

// Runs the text of an ES module with `eval`, because the engine loads modules only during a build.
//
// `eval` reports each import or export declaration as a syntax error. That declaration is overwritten with text of the
// same length, and `eval` tries again. So the engine's own parser tells declarations from strings and comments, many
// times faster than one in JavaScript would, and all lines and columns stay as they are.

/* oxlint-disable no-eval */

import { excerpt, framesOf, unavailable } from "../errors.js";
import { DefinitionError } from "../plugin.js";
import { lossyText } from "../runtime/buffer.js";
import { MODULES, getBuiltinModule } from "../runtime/globals.js";
import { findClassesWith } from "../stored.js";
import { toBytes } from "../text.js";

/** @typedef {{ line: number, column: number }} LineAndColumn Both start at 1. */

const DECLARATIONS_MAX = 256;
/** The engine's name for the file of evaluated code. */
const EVALUATED = "<input>";
const IMPORTABLE = `a script can import ${Object.keys(MODULES).join(", ")}`;
/** Node's other modules, which code can import without `node:`. */
const NODE_MODULES = `async_hooks child_process cluster console constants dgram diagnostics_channel dns domain fs http http2 https inspector
  module readline repl stream sys timers tls trace_events tty v8 vm wasi worker_threads`.split(/\s+/);

const COMMENT = String.raw`//[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/`;
const GAP = String.raw`(?:\s|${COMMENT})*`;
const NAME = String.raw`[\w$\x80-\uffff]+`;
const LIST = String.raw`\{(?<list>(?:[^}/]|${COMMENT})*)\}`;

/** @type {(pattern: string) => RegExp} A space stands for any white space and comments. */
const syntax = (pattern) => new RegExp(pattern.replaceAll(" ", GAP), "y");
const IMPORT = syntax(
  `import\\b (?:(?:(?<whole>${NAME}) ,? )?(?:\\* as (?<all>${NAME}) |${LIST} )?from )?["'](?<module>[^"'\\n]*)["']`,
);
const EXPORT_NAMED_DEFAULT = syntax(
  `export default(?= (?:(?:async )?function\\b \\*?|class\\b) (?!extends\\b)(?<name>${NAME}))`,
);
const EXPORT_DEFAULT = syntax("export default\\b");
const EXPORT_LIST = syntax(`export ${LIST}(?! from\\b)`);
const EXPORT = syntax("export(?= (?:const|let|var|function|class|async)\\b)");
const COMMENTS = new RegExp(COMMENT, "g");

export class ScriptError extends Error {
  /**
   * @param {string} message
   * @param {LineAndColumn} position
   */
  constructor(message, position) {
    super(message);
    this.position = position;
  }
}

export class Script {
  #text;
  /** The text, with the declarations that have been found overwritten. */
  #code;
  /** The imports as constants. They go on a line of their own before the code. */
  #imports = "";
  /** @type {string | undefined} The variable that holds the default export. */
  #exported;
  /** @type {string[] | undefined} */
  #lines;

  /** @param {string} text */
  constructor(text) {
    this.#text = text.slice(text[0] === "\ufeff" ? 1 : 0).replaceAll("\r\n", "\n").replaceAll("\r", "\n");
    this.#code = this.#text.startsWith("#!") ? this.#text.replace("#!", "//") : this.#text;
  }

  /** Returns the default export, or else the value of the last expression. */
  run() {
    /** @type {{ builtIn: typeof builtIn, find?: (name: string) => unknown }} */
    const link = { builtIn };
    Object.assign(globalThis, { $millstream: link, require: builtIn });
    findClassesWith((name) => link.find?.(name));

    for (let count = 0; count <= DECLARATIONS_MAX; count++) {
      const find = "$millstream.find = ($name) => { try { return eval($name); } catch {} };";
      try {
        const last = (0, eval)(`"use strict"; let $_$; (() => { ${find} })(); ${this.#imports}\n${this.#code}`);
        this.#refuseAsync();
        return this.#exported ? link.find?.(this.#exported) : last;
      } catch (error) {
        const hasStarted = link.find !== undefined;
        if (hasStarted) throw error instanceof DefinitionError ? this.#atDefinition(error) : error;
        this.#overwriteOrThrow(/** @type {Error} */ (error));
      }
    }
    throw new Error(`the script has more than ${DECLARATIONS_MAX} imports and exports`);
  }

  /**
   * Converts a position of the engine, which counts the line of the imports, and columns in bytes.
   * @type {(file: string, line: number, column: number) => LineAndColumn & { code: string } | undefined}
   */
  locate(file, line, column) {
    const text = (this.#lines ??= this.#text.split("\n"))[line - 2];
    if (file !== EVALUATED || text === undefined) return undefined;

    return { line: line - 1, column: charactersBefore(text, column) + 1, code: excerpt(text) };
  }

  /** With another word in the place of `async`, only async functions become syntax errors. */
  #refuseAsync() {
    const renamed = this.#code.replaceAll(/\basync\b/g, "aSYNC");
    const error = renamed === this.#code ? undefined : syntaxErrorOf(renamed);
    if (!error) return;

    const index = renamed.lastIndexOf("aSYNC", this.#indexOf(error));
    throw this.#errorAt(index, "a script cannot wait, so its functions cannot be async; remove `async` and `await`");
  }

  /**
   * The engine reports the last variable in the arguments of a call. This goes back to the start of the call.
   * @param {DefinitionError} error
   */
  #atDefinition(error) {
    const before = this.#text.split("\n", framesOf(error)[0]?.line).join("\n");
    const calls = new RegExp(String.raw`(?:\bdefault|\breturn|=>?)\s*(?:\w+\.)?(?=${error.kind}\s*\()`, "g");

    const call = [...before.matchAll(calls)].at(-1);
    return call ? this.#errorAt(call.index + call[0].length, String(error)) : error;
  }

  /** @param {Error} error */
  #overwriteOrThrow(error) {
    const index = this.#indexOf(error);
    const start = this.#code.lastIndexOf(error.message.includes("export") ? "export" : "import", index);
    if (start >= 0 && this.#overwrite(start, index)) return;

    const isAtEnd = index >= this.#text.trimEnd().length;
    const message = isAtEnd && error.message.endsWith("''") ? "SyntaxError: unexpected end of the script" : `${error}`;
    const advice = this.#code.slice(0, index).trimEnd().endsWith("await") ? "; a script cannot use await" : "";
    throw this.#errorAt(isAtEnd ? this.#text.trimEnd().length : index, message + advice);
  }

  /** @type {(start: number, errorIndex: number) => boolean} */
  #overwrite(start, errorIndex) {
    for (const pattern of [IMPORT, EXPORT_NAMED_DEFAULT, EXPORT_DEFAULT, EXPORT_LIST, EXPORT]) {
      pattern.lastIndex = start;
      const match = pattern.exec(this.#code);
      if (!match || pattern.lastIndex < errorIndex) continue;

      const parts = match.groups ?? {};
      if (pattern === IMPORT) this.#import(parts, start);
      if (pattern === EXPORT_NAMED_DEFAULT) this.#export(parts.name, start);
      if (pattern === EXPORT_DEFAULT) this.#export("$_$", start);
      if (pattern === EXPORT_LIST) {
        for (const { name, alias } of specifiers(parts.list)) if (alias === "default") this.#export(name, start);
      }

      const head = pattern === EXPORT_DEFAULT ? ";$_$=" : ";";
      const blank = match[0].slice(head.length).replace(/[^\n]/g, " ");
      this.#code = this.#code.slice(0, start) + head + blank + this.#code.slice(pattern.lastIndex);
      return true;
    }
    return false;
  }

  /** @type {(parts: Record<string, string>, index: number) => void} */
  #import({ whole, all, list = "", module }, index) {
    const members = getBuiltinModule(module);
    if (!members) throw this.#errorAt(index, `cannot import "${module}": ${adviceFor(module)}`);

    const wholes = [whole, all].filter(Boolean).map((alias) => ({ name: "default", alias }));
    for (const { name, alias } of [...wholes, ...specifiers(list)]) {
      const isWhole = name === "default";
      if (!isWhole && !(name in members)) {
        throw this.#errorAt(index, `"${module}" has no export ${name} in a plugin; it has ${Object.keys(members).join(", ")}`);
      }

      this.#imports += `const ${alias} = $millstream.builtIn("${module}")${isWhole ? "" : `.${name}`};`;
    }
  }

  /** @type {(name: string, index: number) => void} */
  #export(name, index) {
    if (this.#exported) throw this.#errorAt(index, "SyntaxError: the script has a second default export");
    this.#exported = name;
  }

  /** @param {Error} error A syntax error. */
  #indexOf(error) {
    const [, line, column] = /^ {4}at <input>:(\d+):(\d+)/.exec(String(error.stack))?.map(Number) ?? [];
    if (line === undefined) return this.#bisect(error);

    const lines = this.#code.split("\n", line - 1);
    const last = lines.pop() ?? "";
    return lines.reduce((sum, text) => sum + text.length + 1, 0) + charactersBefore(last, column);
  }

  /**
   * An invalid regular expression has no position. This finds the shortest start of the code that has the same error.
   * @param {Error} error
   */
  #bisect(error) {
    let low = 0;
    let high = this.#code.length;

    while (high - low > 1) {
      const middle = (low + high) >> 1;
      const other = syntaxErrorOf(this.#code.slice(0, middle));
      if (other?.message === error.message && !other.stack?.includes(EVALUATED)) high = middle;
      else low = middle;
    }
    return low;
  }

  /** @type {(index: number, message: string) => ScriptError} */
  #errorAt(index, message) {
    const before = this.#text.slice(0, index);
    return new ScriptError(message, { line: before.split("\n").length, column: index - before.lastIndexOf("\n") });
  }
}

/** @param {string} code It is parsed, and does not run. */
function syntaxErrorOf(code) {
  try {
    (0, eval)(`"use strict"; throw {};\n${code}`);
  } catch (error) {
    if (error instanceof Error) return error;
  }
  return undefined;
}

/** @param {string} name */
function builtIn(name) {
  return getBuiltinModule(name) ?? unavailable(`require("${name}")`, adviceFor(name))();
}

/** @param {string} name A module that is not built in. */
function adviceFor(name) {
  const [first] = name.split("/");
  const isOfNode = name.startsWith("node:") || NODE_MODULES.includes(first) || getBuiltinModule(first);
  return isOfNode ? `no plugin has this module; ${IMPORTABLE}` : `${IMPORTABLE}; libraries need \`millstream wasm build\``;
}

/** @param {string} list Such as `a, b as c`. */
function specifiers(list) {
  const items = list.replace(COMMENTS, " ").split(",");
  const words = items.map((item) => item.trim().split(/\s+as\s+/));
  return words.filter(([name]) => name).map(([name, alias = name]) => ({ name, alias }));
}

/** @type {(line: string, byteColumn: number) => number} */
function charactersBefore(line, byteColumn) {
  return lossyText(toBytes(line).subarray(0, Math.max(byteColumn - 1, 0))).length;
}

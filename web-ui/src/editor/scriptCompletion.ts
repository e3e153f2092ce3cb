// Suggests the SDK's names and the globals of the sandbox. CodeMirror adds keywords and the script's own variables.
import type { CompletionContext, CompletionResult } from "@codemirror/autocomplete";
import { completionPath, scopeCompletionSource } from "@codemirror/lang-javascript";
import { syntaxTree } from "@codemirror/language";
import { DEFINITIONS, EXPORTS, MEMBERS, type Names } from "./sdkNames";

/** The browser's own objects supply the members of these. */
const STANDARD_GLOBALS = `Array BigInt Boolean DataView Date Error Infinity JSON Map Math Number Object RegExp Set String TextDecoder TextEncoder
  URL URLSearchParams Uint8Array atob btoa decodeURIComponent encodeURIComponent parseFloat parseInt structuredClone undefined`.split(/\s+/);

export const completeGlobal = scopeCompletionSource(
  Object.assign(objectWith(STANDARD_GLOBALS, globalThis), {
    console: objectWith(["log", "debug", "info", "warn", "error"]),
    crypto: objectWith(["randomUUID", "getRandomValues"]),
    Buffer: objectWith(["from", "alloc", "concat"]),
    Intl: objectWith(["DateTimeFormat", "NumberFormat", "Collator"]),
  }),
);

export function completeSdk(context: CompletionContext): CompletionResult | null {
  const from = context.matchBefore(/[\w$]+/)?.from ?? context.pos;
  if (from === context.pos && !context.explicit && context.matchBefore(/\./) === null) return null;

  const options = Object.entries(namesAt(context) ?? {}).map(([label, detail]) => ({ label, detail }));
  return { from, options };
}

function namesAt(context: CompletionContext): Names | undefined {
  const node = syntaxTree(context.state).resolveInner(context.pos, -1);
  if (node.name === "ImportGroup" || node.parent?.name === "ImportGroup") return EXPORTS;

  const object = node.name === "PropertyDefinition" ? node.parent?.parent : node;
  if (object?.name === "ObjectExpression") {
    const callee = object.parent?.name === "ArgList" ? object.parent.prevSibling : null;
    return callee ? DEFINITIONS[context.state.sliceDoc(callee.from, callee.to)] : undefined;
  }

  const path = completionPath(context)?.path;
  if (path === undefined) return undefined;

  return path.length === 0 ? EXPORTS : MEMBERS[path.join(".")];
}

/** It has no prototype, whose members would be suggested too. */
function objectWith(names: string[], source: object = {}): object {
  return Object.setPrototypeOf(Object.fromEntries(names.map((name) => [name, Reflect.get(source, name)])), null);
}

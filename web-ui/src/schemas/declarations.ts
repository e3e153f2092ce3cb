// Finds where the text of a schema declares a field, so that the editor can mark the reasons of a check.
import type { Position } from "../editor/marks";

/** A pair of brackets, or a declaration without any. Those with a name make up a field's path. */
interface Scope {
  parent?: Scope;
  /** The JSON member whose value it is. */
  member?: string;
  name?: string;
  /** Where the name starts. */
  offset?: number;
}

const JSON_TOKEN = /"([^"\\]*(?:\\.[^"\\]*)*)"(\s*:)?|[{}[\]]/gs;
const PROTOBUF_TOKEN = /\/\/[^\n]*|\/\*.*?(?:\*\/|$)|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\b(?:message|enum)\s+(\w+)(?=\s*\{)|\b(\w+)(?=\s*=\s*\d)|[{}]/gs;

/**
 * The result takes a path such as `legs[].km`. It gives the nearest enclosing field if the text lacks the field itself, declares it
 * twice, or reaches it through a named type.
 */
export function fieldFinder(text: string, format: string): (path: string) => Position | undefined {
  let offsets: Map<string, number | undefined> | undefined;
  return (path) => {
    offsets ??= offsetsByPath(format === "PROTOBUF" ? protobufFields(text) : jsonFields(text, format === "AVRO"));
    for (const names = path.replaceAll(/\[\d*\]/g, "").split(".").filter(Boolean); names.length > 0; names.pop()) {
      const offset = offsets.get(names.join("."));
      if (offset === undefined) continue;
      const lines = text.slice(0, offset).split("\n");
      return { line: lines.length, column: Array.from(lines.at(-1) ?? "").length + 1 };
    }
    return undefined;
  };
}

function offsetsByPath(fields: Scope[]): Map<string, number | undefined> {
  const offsets = new Map<string, number | undefined>();
  for (const field of fields) {
    const names: string[] = [];
    for (let scope: Scope | undefined = field; scope !== undefined; scope = scope.parent) {
      if (scope.name !== undefined) names.push(scope.name);
    }
    const path = names.toReversed().join(".");
    offsets.set(path, offsets.has(path) ? undefined : field.offset);
  }
  return offsets;
}

function jsonFields(text: string, isAvro: boolean): Scope[] {
  const fields: Scope[] = [];
  let scope: Scope = {};
  // The scope of the next value.
  let next: Scope = {};
  for (const { 0: token, 1: string, 2: colon, index } of text.matchAll(JSON_TOKEN)) {
    if (colon !== undefined) {
      const isProperty = !isAvro && scope.member === "properties";
      // The name keeps the properties of a definition apart from those of the value.
      const isDefinitions = string === "$defs" || string === "definitions";
      next = isProperty || isDefinitions ? { name: string, offset: index + 1 } : { member: string };
      next.parent = scope;
      if (isProperty) fields.push(next);
      continue;
    }
    if (token === "{" || token === "[") scope = next;
    else if (string === undefined) scope = scope.parent ?? scope;
    else if (isAvro && next.member === "name" && scope.parent?.member === "fields") fields.push(Object.assign(scope, { name: string, offset: index + 1 }));
    next = { parent: scope };
  }
  return fields;
}

function protobufFields(text: string): Scope[] {
  const fields: Scope[] = [];
  let scope: Scope = {};
  let opened: Scope | undefined;
  for (const { 0: token, 1: type, 2: field, index } of text.matchAll(PROTOBUF_TOKEN)) {
    const name = type ?? field;
    if (name !== undefined) fields.push({ parent: scope, name, offset: index + token.length - name.length });
    else if (token === "{") scope = opened ?? { parent: scope };
    else if (token === "}") scope = scope.parent ?? scope;
    opened = type === undefined ? undefined : fields.at(-1);
  }
  return fields;
}

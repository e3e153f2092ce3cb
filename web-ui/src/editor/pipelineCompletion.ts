// Suggests a pipeline's keys and values from its JSON Schema, and the names of topics.
import type { Completion, CompletionContext, CompletionResult } from "@codemirror/autocomplete";
import { completeExpression } from "./expressionCompletion";
import { isCode, placeAfter, type YamlPath } from "./outline";
import { type JsonSchema, recordsAt, vocabularyFacet } from "./vocabulary";

const REFERENCE = "#/definitions/";
const EXPRESSIONS = new Set([`${REFERENCE}expression`, `${REFERENCE}template`]);

export function completePipeline({ state, pos, explicit }: CompletionContext): CompletionResult | null {
  const vocabulary = state.facet(vocabularyFacet);
  const { schema, topics } = vocabulary;
  const line = state.sliceDoc(state.doc.lineAt(pos).from, pos);
  const word = /\w[\w.-]*$/.exec(line)?.[0] ?? "";
  if (schema === undefined || /(^|\s)#/.test(line) || (word === "" && !line.endsWith(".") && !explicit)) return null;

  const { path, value } = placeAfter(state.sliceDoc(0, pos));
  if (value !== null && isCode(path)) return null;

  const schemas = schemasAt(schema, path);
  const isValue = value !== null || typeof path.at(-1) === "number";
  if (isValue && schemas.some(({ $ref = "" }) => EXPRESSIONS.has($ref))) {
    return completeExpression({ path, text: value ?? line, pos, explicit, records: recordsAt(vocabulary, path) });
  }

  const from = pos - word.length;
  if (value !== null) return { from, options: schemas.flatMap((one) => valuesOf(one, topics)) };

  const needsColon = !/^["':]/.test(state.sliceDoc(pos, pos + 1));
  const keys = schemas.flatMap((one) => keysOf(one, needsColon));
  const items = isValue ? schemas.flatMap((one) => valuesOf(one, topics)) : [];
  return { from, options: [...keys, ...items] };
}

function schemasAt(file: JsonSchema, path: YamlPath): JsonSchema[] {
  const alternatives = (schema: JsonSchema | boolean | undefined): JsonSchema[] => {
    if (typeof schema !== "object") return [];

    const { $ref = "", allOf = [], anyOf = [], oneOf = [] } = schema;
    const parts = [file.definitions?.[$ref.slice(REFERENCE.length)], ...allOf, ...anyOf, ...oneOf];
    return [schema, ...parts.flatMap(alternatives)];
  };

  let schemas = alternatives(file.definitions?.pipeline);
  for (const segment of path) {
    schemas = schemas.flatMap(({ items, properties, additionalProperties }) =>
      alternatives(typeof segment === "number" ? items : (properties?.[segment] ?? additionalProperties)),
    );
  }
  return schemas;
}

function keysOf({ properties = {} }: JsonSchema, needsColon: boolean): Completion[] {
  return Object.entries(properties).map(([label, { description }]) => ({
    label,
    apply: needsColon ? `${label}: ` : label,
    info: description?.replaceAll("`", ""),
  }));
}

function valuesOf(schema: JsonSchema, topics: string[]): Completion[] {
  if (schema.$ref === `${REFERENCE}topic_name`) return topics.map((label) => ({ label, detail: "topic" }));

  const values = schema.type === "boolean" ? [true, false] : (schema.enum ?? schema.examples ?? [schema.const]);
  return values.filter((value) => value !== undefined).map((value) => ({ label: String(value) }));
}

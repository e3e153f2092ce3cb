// What the editor can suggest beyond the language itself.
import { Facet } from "@codemirror/state";

/** The parts of a JSON Schema that name keys and values. */
export interface JsonSchema {
  $ref?: string;
  definitions?: Record<string, JsonSchema>;
  description?: string;
  type?: string | string[];
  properties?: Record<string, JsonSchema>;
  additionalProperties?: JsonSchema | boolean;
  items?: JsonSchema;
  allOf?: JsonSchema[];
  anyOf?: JsonSchema[];
  oneOf?: JsonSchema[];
  enum?: unknown[];
  const?: unknown;
  examples?: unknown[];
}

export interface Vocabulary {
  /** The schema of pipeline files. */
  schema?: JsonSchema;
  topics: string[];
  /** For each step, the sample records that reach it. */
  samples: { value: string | null }[][];
}

export const NO_VOCABULARY: Vocabulary = { topics: [], samples: [] };

export const vocabularyFacet = Facet.define<Vocabulary, Vocabulary>({ combine: (given) => given[0] ?? NO_VOCABULARY });

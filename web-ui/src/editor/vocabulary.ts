// What the editor can suggest beyond the language itself.
import { Facet } from "@codemirror/state";
import type { SampleRecord } from "./fields";
import type { YamlPath } from "./outline";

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
  samples: SampleRecord[][];
}

export const NO_VOCABULARY: Vocabulary = { topics: [], samples: [] };

export const vocabularyFacet = Facet.define<Vocabulary, Vocabulary>({ combine: (given) => given[0] ?? NO_VOCABULARY });

/** The sample records that the expression or code at `path` reads. */
export function recordsAt({ samples }: Vocabulary, path: YamlPath): SampleRecord[] {
  // These read the other topic of a join, of which there is no sample.
  if (path[2] === "join" && (path[3] === "key" || path[3] === "time")) return [];

  const step = path[0] === "steps" && typeof path[1] === "number" ? path[1] : 0;
  return samples[step] ?? samples.at(-1) ?? [];
}

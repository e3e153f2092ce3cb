// The query parameters of the pipeline pages.
import { textOf } from "../search";

type Raw = Record<string, unknown>;

export function pipelinesSearch(raw: Raw): { filter?: string } {
  return { filter: textOf(raw, "filter") };
}

export interface PipelineSearch {
  /** Only results whose key contains this text. */
  filter?: string;
  /** The field to plot. */
  field?: string;
}

export function pipelineSearch(raw: Raw): PipelineSearch {
  return { filter: textOf(raw, "filter"), field: textOf(raw, "field") };
}

export function editorSearch(raw: Raw): { recipe?: string } {
  return { recipe: textOf(raw, "recipe") };
}

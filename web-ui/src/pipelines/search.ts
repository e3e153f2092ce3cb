// The query parameters of the pipeline pages.
import { oneOf, textOf } from "../search";

type Raw = Record<string, unknown>;

export function pipelinesSearch(raw: Raw): { filter?: string } {
  return { filter: textOf(raw, "filter") };
}

export interface PipelineSearch {
  /** Only results whose key contains this text. */
  filter?: string;
  /** The field to plot. */
  field?: string;
  /** Reads the output from its start, however long it is. */
  read?: "all";
}

export function pipelineSearch(raw: Raw): PipelineSearch {
  return { filter: textOf(raw, "filter"), field: textOf(raw, "field"), read: oneOf(raw, "read", ["all"]) };
}

/** The recipe is fitted to `topic`. `name` and `text` fill the editor in place of a recipe. */
export function editorSearch(raw: Raw): { recipe?: string; topic?: string; name?: string; text?: string } {
  return { recipe: textOf(raw, "recipe"), topic: textOf(raw, "topic"), name: textOf(raw, "name"), text: textOf(raw, "text") };
}

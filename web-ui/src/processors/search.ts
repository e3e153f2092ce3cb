// The query parameters of the processor pages.
import { countOf, oneOf, textOf } from "../search";

type Raw = Record<string, unknown>;

export interface ProcessorsSearch {
  filter?: string;
  view?: "topology";
  /** The digest of the module whose deploy form is open, or `new` for the form without a chosen module. */
  deploy?: string;
  /** The digest of the module whose details are open. */
  module?: string;
}

export function processorsSearch(raw: Raw): ProcessorsSearch {
  return {
    filter: textOf(raw, "filter"),
    view: oneOf(raw, "view", ["topology"]),
    deploy: textOf(raw, "deploy"),
    module: textOf(raw, "module"),
  };
}

export function processorSearch(raw: Raw): { edit?: "yes" } {
  return { edit: oneOf(raw, "edit", ["yes"]) };
}

export interface WindowsSearch {
  /** Only keys that contain this text. */
  filter?: string;
  /** The key and field to plot. */
  chart?: string;
  field?: string;
}

export function windowsSearch(raw: Raw): WindowsSearch {
  return {
    filter: textOf(raw, "filter"),
    chart: typeof raw.chart === "string" ? raw.chart : undefined,
    field: textOf(raw, "field"),
  };
}

const SORTS = ["window", "key", "value", "kind", "updates", "recent"] as const;
export type Sort = (typeof SORTS)[number];

export interface ResultsSearch extends WindowsSearch {
  /** `recent` if absent, so that the latest windows are on the first page. */
  sort?: Sort;
  descending?: "yes";
  /** Starts at 1. */
  page?: number;
}

export function resultsSearch(raw: Raw): ResultsSearch {
  return {
    ...windowsSearch(raw),
    sort: oneOf(raw, "sort", SORTS),
    descending: oneOf(raw, "descending", ["yes"]),
    page: countOf(raw, "page") || undefined,
  };
}

export interface StateSearch {
  store?: string;
  /** By default, the partition of `key`, or 0. */
  partition?: number;
  key?: string;
  /** Lists the keys from `key` on, instead of only that one. */
  match?: "from";
  /** The format of `key`; text if absent. */
  format?: "base64";
  cursor?: string;
}

export function stateSearch(raw: Raw): StateSearch {
  return {
    store: textOf(raw, "store"),
    partition: countOf(raw, "partition"),
    key: textOf(raw, "key"),
    match: oneOf(raw, "match", ["from"]),
    format: oneOf(raw, "format", ["base64"]),
    cursor: textOf(raw, "cursor"),
  };
}

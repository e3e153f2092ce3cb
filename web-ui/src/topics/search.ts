// The query parameters of the topic pages.
import { countOf, oneOf, textOf } from "../search";

const SORTS = ["name", "partitions", "messages", "size", "rate_in", "rate_out", "retention", "last_write", "readers"] as const;
export type TopicSort = (typeof SORTS)[number];

const PAGE_MAX = 1_000_000;

export interface TopicsSearch {
  filter?: string;
  show?: "written" | "unread";
  internal?: "shown";
  sort?: TopicSort;
  order?: "asc" | "desc";
  page?: number;
  dialog?: "create" | "import";
}

export function topicsSearch(raw: Record<string, unknown>): TopicsSearch {
  return {
    filter: textOf(raw, "filter"),
    show: oneOf(raw, "show", ["written", "unread"]),
    internal: oneOf(raw, "internal", ["shown"]),
    sort: oneOf(raw, "sort", SORTS),
    order: oneOf(raw, "order", ["asc", "desc"]),
    page: countOf(raw, "page", PAGE_MAX) || undefined,
    dialog: oneOf(raw, "dialog", ["create", "import"]),
  };
}

/** By default, the largest topics come first. */
export function topicOrder({ sort = "size", order = sort === "name" ? "asc" : "desc" }: TopicsSearch) {
  return { sort, order };
}

/** `transactions` is the partition whose open transactions are shown. */
export function partitionsSearch(raw: Record<string, unknown>): { page?: number; transactions?: number } {
  return { ...pageSearch(raw), transactions: countOf(raw, "transactions", 2_147_483_647) };
}

export function pageSearch(raw: Record<string, unknown>): { page?: number } {
  return { page: countOf(raw, "page") };
}

export interface ConfigsSearch {
  filter?: string;
  only?: "overrides";
  /** The key whose editor is open. */
  edit?: string;
}

export function configsSearch(raw: Record<string, unknown>): ConfigsSearch {
  return { filter: textOf(raw, "filter"), only: oneOf(raw, "only", ["overrides"]), edit: textOf(raw, "edit") };
}

// The query parameters of the group pages.
import { type Range, rangeSearch } from "../parts/Throughput";
import { countOf, oneOf, textOf } from "../search";

const SORTS = ["name", "lag", "lag_ms", "members", "state"] as const;
export type Sort = (typeof SORTS)[number];

export interface GroupsSearch {
  /** A part of the name of a group or of one of its topics. */
  filter?: string;
  show?: "behind" | "empty";
  /** If absent, the groups that are furthest behind come first. */
  sort?: Sort;
  descending?: "yes";
  page?: number;
}

export function groupsSearch(raw: Record<string, unknown>): GroupsSearch {
  return {
    filter: textOf(raw, "filter"),
    show: oneOf(raw, "show", ["behind", "empty"]),
    sort: oneOf(raw, "sort", SORTS),
    descending: oneOf(raw, "descending", ["yes"]),
    page: countOf(raw, "page") || undefined,
  };
}

export interface GroupSearch {
  /** If absent, the server picks the range. */
  range?: Range;
  page?: number;
}

export function groupSearch(raw: Record<string, unknown>): GroupSearch {
  return { ...rangeSearch(raw), page: countOf(raw, "page") || undefined };
}

const TARGETS = ["earliest", "latest", "time", "offset", "shift"] as const;
export type Target = (typeof TARGETS)[number];

export interface ResetSearch {
  /** `earliest` if absent. */
  to?: Target;
  /** The offset, the shift, or the time in milliseconds, so that a link means the same in every time zone. */
  value?: string;
  topic?: string;
  /** Applies only together with `topic`. */
  partition?: number;
  page?: number;
}

export function resetSearch(raw: Record<string, unknown>): ResetSearch {
  return {
    to: oneOf(raw, "to", TARGETS),
    value: textOf(raw, "value"),
    topic: textOf(raw, "topic"),
    partition: countOf(raw, "partition"),
    page: countOf(raw, "page") || undefined,
  };
}

// The query parameters of the brokers page.
import { countOf, oneOf, textOf } from "../search";

export interface BrokersSearch {
  filter?: string;
  /** Lists the partitions of this topic. It overrides `filter` and `view`. */
  topic?: string;
  only?: "degraded";
  view?: "list";
  page?: number;
  /** The page of the reassignments. */
  moves?: number;
}

export function brokersSearch(raw: Record<string, unknown>): BrokersSearch {
  return {
    filter: textOf(raw, "filter"),
    topic: textOf(raw, "topic"),
    only: oneOf(raw, "only", ["degraded"]),
    view: oneOf(raw, "view", ["list"]),
    page: countOf(raw, "page"),
    moves: countOf(raw, "moves"),
  };
}

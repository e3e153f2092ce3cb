// The query parameters of the lists of tokens, users, ACLs and quotas.
import { countOf, textOf } from "../search";

export interface AccessSearch {
  filter?: string;
  page?: number;
}

export function accessSearch(raw: Record<string, unknown>): AccessSearch {
  return { filter: textOf(raw, "filter"), page: countOf(raw, "page") };
}

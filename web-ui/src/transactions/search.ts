// The query parameters of the list of transactions.
import { oneOf, textOf } from "../search";

export interface TransactionsSearch {
  /** The start of a transactional id. */
  prefix?: string;
  only?: "open";
  /** The page starts after this id. */
  cursor?: string;
}

export function transactionsSearch(raw: Record<string, unknown>): TransactionsSearch {
  return { prefix: textOf(raw, "prefix"), only: oneOf(raw, "only", ["open"]), cursor: textOf(raw, "cursor") };
}

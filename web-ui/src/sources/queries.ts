// The query for the list of sources, and the state of a source.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";

export type Source = Schemas["SourceStatus"];

export const POLL_MS = 3000;

export const sourcesQuery = queryOptions({
  queryKey: ["sources"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/sources", { signal })),
  refetchInterval: POLL_MS,
});

/** A source has failed if it has a fault on at least one node. */
export function stateOf({ faults }: Source): "running" | "failed" {
  return faults.length === 0 ? "running" : "failed";
}

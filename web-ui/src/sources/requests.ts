// API requests for one source.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import { POLL_MS } from "./queries";

export function statusQuery(name: string) {
  return queryOptions({
    queryKey: ["source", name],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/sources/{name}/status", { params: { path: { name } }, signal })),
    refetchInterval: POLL_MS,
  });
}

export function deleteSource(name: string): Promise<unknown> {
  return responseBody(api.DELETE("/api/v1/sources/{name}", { params: { path: { name } } }));
}

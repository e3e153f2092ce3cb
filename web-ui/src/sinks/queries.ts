// The list of sinks, which the pages of pipelines need too.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";

const POLL_MS = 3000;

export const sinksQuery = queryOptions({
  queryKey: ["sinks"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/sinks", { signal })),
  refetchInterval: POLL_MS,
});

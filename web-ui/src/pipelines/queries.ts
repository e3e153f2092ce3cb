// The list of pipelines, which the overview needs too.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";

const POLL_MS = 3000;

export const pipelinesQuery = queryOptions({
  queryKey: ["pipelines"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/pipelines", { signal })),
  refetchInterval: POLL_MS,
});

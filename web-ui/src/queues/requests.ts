// API requests for queues.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";

export type Queue = Schemas["Queue"];

/** The server's page size. */
export const ROWS_PER_PAGE = 50;
const LIST_POLL_MS = 5000;
const DETAIL_POLL_MS = 2000;

export function queuesQuery(page: number) {
  const query = { offset: (page - 1) * ROWS_PER_PAGE };
  return queryOptions({
    queryKey: ["queues", query],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/queues", { params: { query }, signal })),
    placeholderData: keepPreviousData,
    refetchInterval: LIST_POLL_MS,
  });
}

export function queueQuery(group: string) {
  return queryOptions({
    queryKey: ["queue", group],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/queues/{group}", { params: { path: { group } }, signal })),
    refetchInterval: DETAIL_POLL_MS,
  });
}

export function changeSettings(group: string, body: Schemas["QueueChanges"]) {
  return responseBody(api.PATCH("/api/v1/queues/{group}/settings", { params: { path: { group } }, body }));
}

// API requests for tokens, users, ACLs and quotas.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";

const POLL_MS = 10_000;
export const ROWS_PER_PAGE = 100;

export const tokensQuery = queryOptions({
  queryKey: ["tokens"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/tokens", { signal })),
  refetchInterval: POLL_MS,
});

export const usersQuery = queryOptions({
  queryKey: ["users"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/users", { signal })),
  refetchInterval: POLL_MS,
});

export const aclsQuery = queryOptions({
  queryKey: ["acls"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/acls", { signal })),
  refetchInterval: POLL_MS,
});

export const quotasQuery = queryOptions({
  queryKey: ["quotas"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/quotas", { signal })),
  refetchInterval: POLL_MS,
});

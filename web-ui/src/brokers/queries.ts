// API queries for the cluster.
import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import { pollIntervalMs } from "./status";

/** Without a limit, a frozen node would leave its last status on the page as if it were current. */
const STATUS_WAIT_MS_MAX = 20_000;

/** The live brokers and this node's version. Its `controller` is any broker that forwards to the active controller. */
export const clusterQuery = queryOptions({
  queryKey: ["cluster"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster", { signal })),
  refetchInterval: 10_000,
});

/** The address of a broker, for commands that the user copies. */
export function useBootstrap(): string {
  const broker = useQuery(clusterQuery).data?.brokers[0];
  if (broker === undefined) return "HOST:PORT";
  return `${broker.host.includes(":") ? `[${broker.host}]` : broker.host}:${broker.port}`;
}

export function clusterStatusQuery(query: { partitions: boolean }) {
  return queryOptions({
    queryKey: ["cluster", "status", query],
    queryFn: ({ signal: cancelled }) => {
      const signal = AbortSignal.any([cancelled, AbortSignal.timeout(STATUS_WAIT_MS_MAX)]);
      return responseBody(api.GET("/api/v1/cluster/status", { params: { query }, signal }));
    },
    // The next poll is the retry.
    retry: false,
    refetchInterval: ({ state }) => pollIntervalMs(state.data?.nodes ?? []),
  });
}

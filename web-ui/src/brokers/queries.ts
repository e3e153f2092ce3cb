// API queries for the cluster.
import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";
import { pollIntervalMs } from "./status";

/** Without a limit, a frozen node would leave its last status on the page as if it were current. */
const STATUS_WAIT_MS_MAX = 20_000;

/** The live brokers and this node's version. Its `controller` is any broker that forwards to the active controller. */
export const clusterQuery = queryOptions({
  queryKey: ["cluster"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster", { signal })),
  refetchInterval: 10_000,
});

/** Whether this node is a worker beside Apache Kafka. It has no validators, and does not change the cluster. */
export function useIsWorker(): boolean {
  return typeof useQuery(clusterQuery).data?.worker_id === "number";
}

/** The address of a broker, for commands that the user copies. */
export function useBootstrap(): string {
  const broker = useQuery(clusterQuery).data?.brokers[0];
  // The API names the listener between brokers. In a secured cluster, clients have another.
  if (broker === undefined || location.protocol === "https:") return "HOST:PORT";
  return `${broker.host.includes(":") ? `[${broker.host}]` : broker.host}:${broker.port}`;
}

function withTimeout(cancelled: AbortSignal): AbortSignal {
  return AbortSignal.any([cancelled, AbortSignal.timeout(STATUS_WAIT_MS_MAX)]);
}

export const clusterStatusQuery = queryOptions({
  queryKey: ["cluster", "status"],
  queryFn: ({ signal }) =>
    responseBody(api.GET("/api/v1/cluster/status", { params: { query: { partitions: true } }, signal: withTimeout(signal) })),
  // The next poll is the retry.
  retry: false,
  refetchInterval: ({ state }) => pollIntervalMs(state.data?.nodes ?? []),
});

export const memoryQuery = queryOptions({
  queryKey: ["cluster", "memory"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster/memory", { signal: withTimeout(signal) })),
  retry: false,
  refetchInterval: 5000,
});

export type Overview = Schemas["Overview"];

/** Every page polls this for the fault counts in the navigation bar. */
export const overviewQuery = queryOptions({
  queryKey: ["cluster", "overview"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/stats/overview", { signal: withTimeout(signal) })),
  retry: false,
  refetchInterval: 5000,
});

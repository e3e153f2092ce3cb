// API queries for topics.
import { queryOptions } from "@tanstack/react-query";
import { responseBody, api, assertExact, type Schemas } from "../api/client";

/** The largest number of topics in one response. */
export const TOPICS_MAX = 10_000;

/** Lists topics with one request. With more than `TOPICS_MAX` topics, use `prefix` to narrow the list. */
export function topicsQuery(prefix = "") {
  return queryOptions({
    queryKey: ["topics", prefix],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/topics", { params: { query: { limit: TOPICS_MAX, prefix: prefix || undefined } }, signal })),
    refetchInterval: 10_000,
  });
}

export type TopicDetail = Schemas["TopicDetail"];

export function topicQuery(topic: string) {
  return queryOptions({
    queryKey: ["topic", topic],
    queryFn: async ({ signal }) => {
      const detail = await responseBody(api.GET("/api/v1/topics/{topic}", { params: { path: { topic } }, signal }));
      for (const { start, end } of detail.partitions) {
        assertExact(start);
        assertExact(end);
      }
      return detail;
    },
    refetchInterval: 5000,
  });
}

export function configsQuery(topic: string) {
  return queryOptions({
    queryKey: ["configs", topic],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/topics/{topic}/configs", { params: { path: { topic } }, signal })),
  });
}

/** The number of offsets in all partitions. A compacted topic can have fewer records. */
export function recordCount(detail: TopicDetail): number {
  return detail.partitions.reduce((sum, { start, end }) => sum + Math.max(0, (end ?? 0) - (start ?? 0)), 0);
}

/** The partitions whose leader is missing or does not answer. */
export function unavailablePartitions(detail: TopicDetail): number[] {
  return detail.partitions.filter(({ start, end }) => start === null || end === null).map(({ partition }) => partition);
}

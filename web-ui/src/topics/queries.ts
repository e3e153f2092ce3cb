// API queries for topics.
import { keepPreviousData, type QueryClient, queryOptions, useMutation, useQueryClient } from "@tanstack/react-query";
import { responseBody, api, assertExact, type Schemas } from "../api/client";
import { topicOrder, type TopicsSearch } from "./search";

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

export type TopicList = Schemas["TopicStatsList"];
export type TopicStats = Schemas["TopicStats"];

export const TOPICS_PER_PAGE = 100;

/** One page of topics with their statistics. */
export function topicListQuery(search: TopicsSearch) {
  const { filter, show, internal, page = 1 } = search;
  const paging = { offset: (page - 1) * TOPICS_PER_PAGE, limit: TOPICS_PER_PAGE };
  const query = { search: filter, show, internal: internal === "shown", ...topicOrder(search), ...paging };
  return queryOptions({
    queryKey: ["topics", query],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/stats/topics", { params: { query }, signal })),
    placeholderData: keepPreviousData,
    refetchInterval: 3000,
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
    queryKey: ["topic", topic, "configs"],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/topics/{topic}/configs", { params: { path: { topic } }, signal })),
    refetchInterval: 5000,
  });
}

export function topicHistoryQuery(topic: string, range?: Schemas["HistoryRange"]) {
  return queryOptions({
    queryKey: ["topic", topic, "history", range],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/stats/topics/{topic}", { params: { path: { topic }, query: { range } }, signal })),
    refetchInterval: 5000,
  });
}

export function usageQuery(topic: string) {
  return queryOptions({
    queryKey: ["topic", topic, "usage"],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/topics/{topic}/usage", { params: { path: { topic } }, signal })),
    refetchInterval: 10_000,
  });
}

/** Runs a change and then reloads the topic. It does so after a failure too, which can leave a part applied. */
export function useTopicChange(topic: string, change: () => Promise<unknown>) {
  const queries = useQueryClient();
  return useMutation({ mutationFn: change, onSettled: () => queries.invalidateQueries({ queryKey: ["topic", topic] }) });
}

/** Drops what is cached under the name of a topic that was deleted or created. */
export function forgetTopic(queries: QueryClient, topic: string): void {
  queries.removeQueries({ queryKey: ["topic", topic] });
  void queries.invalidateQueries({ queryKey: ["topics"] });
}

/** The number of offsets in all partitions. Compaction and transactions leave fewer records. */
export function recordCount(detail: TopicDetail): number {
  return detail.partitions.reduce((sum, { start, end }) => sum + Math.max(0, (end ?? 0) - (start ?? 0)), 0);
}

/** Whether an open transaction keeps readers of committed records from the end of the partition. */
export function isHeldBack({ last_stable_offset: stable, end }: Schemas["PartitionDetail"]): boolean {
  return stable !== null && end !== null && stable < end;
}

/** The partitions whose leader is missing or does not answer. */
export function unavailablePartitions(detail: TopicDetail): number[] {
  return detail.partitions.filter(({ start, end }) => start === null || end === null).map(({ partition }) => partition);
}

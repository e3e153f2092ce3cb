// API requests for transactions.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, assertExact, responseBody } from "../api/client";
import type { TransactionsSearch } from "./search";

export const ROWS_PER_PAGE = 100;
const LIST_POLL_MS = 5000;
const DETAIL_POLL_MS = 2000;

export function transactionsQuery({ prefix, only, cursor }: TransactionsSearch) {
  const query = { prefix, open: only === "open", cursor, limit: ROWS_PER_PAGE };
  return queryOptions({
    queryKey: ["transactions", query],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/transactions", { params: { query }, signal })),
    placeholderData: keepPreviousData,
    refetchInterval: LIST_POLL_MS,
  });
}

export function transactionQuery(id: string) {
  return queryOptions({
    queryKey: ["transaction", id],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/transactions/{transactional_id}", { params: { path: { transactional_id: id } }, signal })),
    refetchInterval: DETAIL_POLL_MS,
  });
}

/** The open transactions of a partition, the oldest first. */
export function openTransactionsQuery(topic: string, partition: number) {
  return queryOptions({
    queryKey: ["topic", topic, "transactions", partition],
    queryFn: async ({ signal }) => {
      const params = { path: { topic, partition } };
      const { producers } = await responseBody(api.GET("/api/v1/topics/{topic}/partitions/{partition}/producers", { params, signal }));
      const open = producers.flatMap(({ open_transaction: transaction }) => transaction ?? []);
      for (const { start_offset: offset } of open) assertExact(offset);
      return open.sort((a, b) => a.start_offset - b.start_offset);
    },
    refetchInterval: DETAIL_POLL_MS,
    // A transaction from an earlier visit has probably ended.
    gcTime: 0,
  });
}

export function abortTransaction(id: string) {
  return responseBody(api.POST("/api/v1/transactions/{transactional_id}/abort", { params: { path: { transactional_id: id } }, body: {} }));
}

export function abortHanging(topic: string, partition: number, offset: number) {
  const params = { path: { topic, partition, offset } };
  return responseBody(api.POST("/api/v1/topics/{topic}/partitions/{partition}/transactions/{offset}/abort", { params, body: {} }));
}

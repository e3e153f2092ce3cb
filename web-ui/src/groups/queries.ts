// API queries for consumer groups.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, assertExact, responseBody, type Schemas } from "../api/client";
import type { Order } from "../parts/Rows";
import type { GroupSearch, GroupsSearch, Sort } from "./search";

export type GroupStats = Schemas["GroupStats"];
export type GroupDetail = Schemas["GroupHistory"];
export type PartitionLag = Schemas["PartitionLag"];
export type ResetRequest = Schemas["ResetOffsets"];
export type Reset = Schemas["OffsetReset"];

export const ROWS_PER_PAGE = 100;
const LIST_POLL_MS = 5000;
const DETAIL_POLL_MS = 2000;

export function orderOf({ sort, descending }: GroupsSearch): Order<Sort> {
  return { sort: sort ?? "lag_ms", descending: sort === undefined || descending === "yes" };
}

/** One page of groups. The server filters and sorts them. */
export function groupsQuery(search: GroupsSearch) {
  const { sort, descending } = orderOf(search);
  const query = {
    search: search.filter,
    show: search.show,
    sort,
    order: descending ? "desc" : "asc",
    offset: ((search.page ?? 1) - 1) * ROWS_PER_PAGE,
    limit: ROWS_PER_PAGE,
  } as const;
  return queryOptions({
    queryKey: ["groups", query],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/stats/groups", { params: { query }, signal })),
    placeholderData: keepPreviousData,
    refetchInterval: LIST_POLL_MS,
  });
}

export function groupQuery(group: string, range?: GroupSearch["range"]) {
  return queryOptions({
    queryKey: ["group", group, range],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/stats/groups/{group}", { params: { path: { group }, query: { range } }, signal })),
    placeholderData: (previous) => (previous?.group.group === group ? previous : undefined),
    refetchInterval: DETAIL_POLL_MS,
  });
}

export async function previewReset(group: string, request: ResetRequest, signal: AbortSignal): Promise<Reset> {
  const time = typeof request.time === "number" ? new Date(request.time).toJSON() : request.time;
  const body = { ...request, time, dry_run: true };
  const preview = await responseBody(api.POST("/api/v1/groups/{group}/reset", { params: { path: { group } }, body, signal }));
  for (const change of preview.partitions) {
    assertExact(change.old);
    assertExact(change.new);
  }
  return preview;
}

/** Commits exactly the previewed offsets. The server refuses if the group has committed others since. */
export async function applyReset(group: string, preview: Reset): Promise<Reset> {
  const body: ResetRequest = { to: "plan", plan: preview.partitions };
  const applied = await responseBody(api.POST("/api/v1/groups/{group}/reset", { params: { path: { group } }, body }));
  await resample();
  return applied;
}

export async function deleteGroup(group: string): Promise<void> {
  await responseBody(api.DELETE("/api/v1/groups/{group}", { params: { path: { group } } }));
  await resample();
}

/** Makes the statistics of a large cluster show a change at once. If this fails, they show it a few seconds later. */
async function resample(): Promise<void> {
  await api.GET("/api/v1/stats/groups", { params: { query: { fresh: true, limit: 1 } } }).catch(() => undefined);
}

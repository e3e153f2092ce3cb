// API queries for modules and processors.
import { queryOptions, useQuery } from "@tanstack/react-query";
import { responseBody, api, serverUrl, assertExact, type Schemas } from "../api/client";
import { problemOfResponse } from "../api/problem";
import { fetchSearchStep } from "../api/search";
import { send } from "../api/session";
import { elements, members } from "../json/text";
import { type Millis, parseMillis } from "../time";
import { sampleFields } from "./fields";

export type Module = Schemas["Module"];
type Optional<T, Names extends keyof T> = Omit<T, Names> & Partial<Pick<T, Names>>;
export type WindowType = Exclude<Schemas["WindowType"], "none">;
export type Window = Optional<Schemas["ProcessorWindow"], "size_ms" | "grace_ms"> & { type: WindowType };
/** Unlike in the API, what does not apply to a processor is absent. */
export type Processor = Optional<Omit<Schemas["Processor"], "window">, "module" | "emit"> & { window?: Window };
export type ProcessorStats = Omit<Schemas["ProcessorStats"], "processor"> & { processor: Processor };
export type Task = Omit<Schemas["ProcessorTask"], "stream_time"> & { stream_time: Millis | null };
export type Status = Omit<Schemas["ProcessorStatus"], "tasks"> & { tasks: Task[] };
export type Spec = Schemas["ProcessorSpec"];

const STATUS_POLL_MS = 1000;
const POLL_MS = 3000;
const MODULES_POLL_MS = 10_000;
/** The number of records in which the deploy form looks for fields. */
const SAMPLE_RECORDS = 50;
/** The most dead letters that the API redrives in one request. */
const REDRIVE_BATCH_MAX = 10_000;

export const processorStatsQuery = queryOptions({
  queryKey: ["processors"],
  queryFn: async ({ signal }) => {
    const stats = await responseBody(api.GET("/api/v1/stats/processors", { signal }));
    return { ...stats, processors: stats.processors.map(statsOf) };
  },
  refetchInterval: POLL_MS,
});

export function processorQuery(name: string) {
  return queryOptions({
    queryKey: ["processor", name],
    queryFn: async ({ signal }) =>
      processorOf(await responseBody(api.GET("/api/v1/processors/{name}", { params: { path: { name } }, signal }))),
    refetchInterval: POLL_MS,
  });
}

function statsOf(stats: Schemas["ProcessorStats"]): ProcessorStats {
  return { ...stats, processor: processorOf(stats.processor) };
}

function processorOf({ module, window, emit, ...rest }: Schemas["Processor"]): Processor {
  const processor = { ...rest, module: module || undefined };
  const { type, size_ms: size, grace_ms: grace } = window;
  if (type === "none") return processor;
  return { ...processor, emit, window: { ...window, type, size_ms: size || undefined, grace_ms: type === "global" ? undefined : grace } };
}

export function statusQuery(name: string) {
  return queryOptions({
    queryKey: ["processor", name, "status"],
    queryFn: async ({ signal }) => {
      const request = { params: { path: { name } }, parseAs: "text", signal } as const;
      return parseStatus(await responseBody(api.GET("/api/v1/processors/{name}/status", request)));
    },
    refetchInterval: STATUS_POLL_MS,
  });
}

function parseStatus(text: string): Status {
  const status = JSON.parse(text) as Status;
  let taskTexts: string[] | undefined;
  for (const [index, task] of status.tasks.entries()) {
    assertExact(task.position);
    assertExact(task.end_offset);
    assertExact(task.right_position);
    assertExact(task.right_end_offset);
    if (task.stream_time === null || Number.isSafeInteger(task.stream_time)) continue;
    // JSON.parse rounded the stream time, so read it again from the text.
    taskTexts ??= elements(members(text).get("tasks") ?? "[]");
    task.stream_time = parseMillis(members(taskTexts[index] ?? "{}").get("stream_time"));
  }
  return status;
}

export function rejectionsQuery(name: string) {
  return queryOptions({
    queryKey: ["processor", name, "rejections"],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/processors/{name}/rejections", { params: { path: { name } }, signal })),
    // The server reads the dead letters for each request, so wait a millisecond longer for each.
    refetchInterval: ({ state }) => POLL_MS + (state.data?.scanned ?? 0),
  });
}

/** Redrives one batch of at most `count` dead letters. */
export function redrive(name: string, count: number, skipsRightSide: boolean): Promise<Schemas["Redriven"]> {
  const body = { limit: Math.min(count, REDRIVE_BATCH_MAX), skip_right_side: skipsRightSide };
  return responseBody(api.POST("/api/v1/processors/{name}/redrive", { params: { path: { name } }, body }));
}

/** The JSON fields of a topic's latest records. Reading them as text bypasses a serde. */
export function topicFieldsQuery(topic: string, format: "schema" | "auto" | "text") {
  return queryOptions({
    queryKey: ["topic-fields", topic, format],
    queryFn: async ({ signal }) => {
      const { rows } = await fetchSearchStep({ topic, order: "newest", limit: SAMPLE_RECORDS, format }, signal);
      return sampleFields(rows.map(({ value }) => value.text));
    },
  });
}

export const modulesQuery = queryOptions({
  queryKey: ["modules"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/modules", { signal })),
  refetchInterval: MODULES_POLL_MS,
});

export function useModule(digest: string | undefined): Module | undefined {
  return useQuery(modulesQuery).data?.modules.find(({ sha256 }) => sha256 === digest);
}

export function topicPluginsQuery(topic: string) {
  return queryOptions({
    queryKey: ["topic-plugins", topic],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/topics/{topic}/plugins", { params: { path: { topic } }, signal })),
  });
}

/** The total lag of all tasks, or null while any task's lag is unknown. */
export function lagOf(status: Status): number | null {
  return status.tasks.reduce<number | null>(
    (sum, { lag }) => (sum === null || lag === null || lag === undefined ? null : sum + lag),
    0,
  );
}

/** Uploads the file as the raw request body. */
export async function uploadModule(file: File): Promise<Module> {
  const response = await send(serverUrl("/api/v1/modules"), {
    method: "POST",
    headers: { "content-type": /\.m?js$/i.test(file.name) ? "text/javascript" : "application/wasm" },
    body: file,
  });
  if (!response.ok) throw await problemOfResponse(response);
  return (await response.json()) as Module;
}

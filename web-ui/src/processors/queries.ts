// API queries for modules and processors.
import { queryOptions } from "@tanstack/react-query";
import { responseBody, api, serverUrl, assertExact, type Schemas } from "../api/client";
import { problemOfResponse } from "../api/problem";
import { elements, members } from "../json/text";
import { type Millis, parseMillis } from "../time";

export type Module = Schemas["Module"];
export type Processor = Schemas["Processor"];
export type Task = Omit<Schemas["ProcessorTask"], "stream_time"> & { stream_time: Millis | null };
export type Status = Omit<Schemas["ProcessorStatus"], "tasks"> & { tasks: Task[] };
export type Spec = Schemas["ProcessorSpec"];

const STATUS_POLL_MS = 1000;

export const processorsQuery = queryOptions({
  queryKey: ["processors"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/processors", { signal })),
  refetchInterval: 5000,
});

export function processorQuery(name: string) {
  return queryOptions({
    queryKey: ["processor", name],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/processors/{name}", { params: { path: { name } }, signal })),
    refetchInterval: 5000,
  });
}

export function statusQuery(name: string) {
  return queryOptions({
    queryKey: ["status", name],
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
    if (task.stream_time === null || Number.isSafeInteger(task.stream_time)) continue;
    // JSON.parse rounded the stream time, so read it again from the text.
    taskTexts ??= elements(members(text).get("tasks") ?? "[]");
    task.stream_time = parseMillis(members(taskTexts[index] ?? "{}").get("stream_time"));
  }
  return status;
}

export const modulesQuery = queryOptions({
  queryKey: ["modules"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/modules", { signal })),
});

export function topicPluginsQuery(topic: string) {
  return queryOptions({
    queryKey: ["topic-plugins", topic],
    queryFn: ({ signal }) =>
      responseBody(api.GET("/api/v1/topics/{topic}/plugins", { params: { path: { topic } }, signal })),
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
export async function uploadModule(file: Blob): Promise<Module> {
  const response = await fetch(serverUrl("/api/v1/modules"), {
    method: "POST",
    headers: { "content-type": "application/wasm" },
    body: file,
  });
  if (!response.ok) throw await problemOfResponse(response);
  return (await response.json()) as Module;
}

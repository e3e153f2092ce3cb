// API requests for one sink. Unlike queries.ts, they are not part of the first load.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";

export type ListedSink = Schemas["SinkSummary"];
export type Status = Schemas["SinkStatus"];
export type Task = Schemas["SinkTask"];
export type Attempt = Schemas["SinkAttempt"];
export type RecordPosition = Schemas["SkippedRecord"];

const STATUS_POLL_MS = 1000;

export function statusQuery(name: string) {
  return queryOptions({
    queryKey: ["sink", name],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/sinks/{name}/status", { params: { path: { name } }, signal })),
    refetchInterval: STATUS_POLL_MS,
  });
}

export function control(name: string, action: "pause" | "resume"): Promise<unknown> {
  return responseBody(api.POST(`/api/v1/sinks/{name}/${action}`, { params: { path: { name } }, body: {} }));
}

/** The node refuses it if the task has moved on to another record. */
export function skip(name: string, record: RecordPosition): Promise<unknown> {
  return responseBody(api.POST("/api/v1/sinks/{name}/skip", { params: { path: { name } }, body: record }));
}

/** Sends one batch. */
export function redrive(name: string): Promise<Schemas["Redriven"]> {
  return responseBody(api.POST("/api/v1/sinks/{name}/redrive", { params: { path: { name } }, body: {} }));
}

export function deleteSink(name: string): Promise<unknown> {
  return responseBody(api.DELETE("/api/v1/sinks/{name}", { params: { path: { name } } }));
}

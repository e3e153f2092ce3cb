// API requests for pipelines. Unlike queries.ts, they are not part of the first load.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import { ProblemError } from "../api/problem";
import type { paths } from "../api/schema";
import type { JsonSchema } from "../editor/vocabulary";
import { jsonError } from "../json/text";

type Answer<Operation> = Operation extends { responses: { 200: { content: { "application/json": infer Body } } } } ? Body : never;
/** A time that a number would round is a bigint. */
type ExactTimes<T> = T extends object ? { [Name in keyof T]: Name extends `${string}_ms` ? T[Name] | bigint : ExactTimes<T[Name]> } : T;

export type ListedPipeline = Answer<paths["/api/v1/pipelines"]["get"]>["pipelines"][number];
export type Plan = Answer<paths["/api/v1/pipelines/{name}"]["put"]>;
export type Status = ExactTimes<Answer<paths["/api/v1/pipelines/{name}/status"]["get"]>>;
export type Step = Status["steps"][number];
export type Stage = Status["processors"][number];
export type Preview = ExactTimes<Answer<paths["/api/v1/pipeline-preview"]["post"]>>;
export type Sample = Preview["input"][number];
export type TextError = Preview["errors"][number];

export interface Draft {
  name: string;
  text: string;
  /** The SHA-256 of each module that the text names by its path. */
  modules: Record<string, string>;
}

const STATUS_POLL_MS = 1000;
const POLL_MS = 3000;

export function statusQuery(name: string) {
  return queryOptions({
    queryKey: ["pipeline", name, "status"],
    queryFn: async ({ signal }) => {
      const request = { params: { path: { name } }, parseAs: "text", signal } as const;
      return JSON.parse(await responseBody(api.GET("/api/v1/pipelines/{name}/status", request)), exactTime) as Status;
    },
    refetchInterval: STATUS_POLL_MS,
  });
}

export function textQuery(name: string) {
  return queryOptions({
    queryKey: ["pipeline", name, "text"],
    queryFn: async ({ signal }) => {
      const request = { params: { path: { name } }, parseAs: "text", signal } as const;
      // The editor has only line feeds.
      return (await responseBody(api.GET("/api/v1/pipelines/{name}", request))).replaceAll(/\r\n?/g, "\n");
    },
    refetchInterval: POLL_MS,
  });
}

/** A request for an earlier draft is cancelled. The last answer stays until the next one arrives, so it names its text. */
export function previewQuery({ name, text, modules }: Draft) {
  const body = { text, name: name || undefined, modules };
  return queryOptions({
    queryKey: ["pipeline-preview", body],
    queryFn: async ({ signal }) => {
      const answer = await responseBody(api.POST("/api/v1/pipeline-preview", { body, parseAs: "text", signal }));
      return { text, preview: JSON.parse(answer, exactTime) as Preview };
    },
    // A valid text waits for the first records of its input.
    refetchInterval: ({ state: { data } }) => data?.preview.input.length === 0 && data.preview.errors.length === 0 && POLL_MS,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
}

/** The records that a pipeline would read from the topic. They are read once, because a recipe is made from them. */
export function sampleQuery(topic: string | undefined) {
  const body = { text: JSON.stringify({ from: topic, to: topic === "output" ? "results" : "output" }) };
  return queryOptions({
    queryKey: ["pipeline-sample", topic],
    queryFn: async ({ signal }) => (await responseBody(api.POST("/api/v1/pipeline-preview", { body, signal }))).input,
    enabled: topic !== undefined,
    staleTime: "static",
    gcTime: 0,
  });
}

export const schemaQuery = queryOptions({
  queryKey: ["pipeline-schema"],
  queryFn: async ({ signal }) => (await responseBody(api.GET("/api/v1/pipeline-schema", { signal }))) as JsonSchema,
  staleTime: Infinity,
});

export function putPipeline({ name, text, modules }: Draft, options: { dry_run?: boolean; replay?: boolean }): Promise<Plan> {
  const query = { ...options, module: Object.entries(modules).map(([path, digest]) => `${path}=${digest}`) };
  return responseBody(
    api.PUT("/api/v1/pipelines/{name}", {
      params: { path: { name }, query },
      headers: { "content-type": jsonError(text) === null ? "application/json" : "application/yaml" },
      body: text,
      bodySerializer: () => text,
    }),
  );
}

export function control(name: string, action: "pause" | "resume" | "replay"): Promise<unknown> {
  return responseBody(api.POST(`/api/v1/pipelines/{name}/${action}`, { params: { path: { name } }, body: {} }));
}

/** Resolves when the results are committed. */
export function closeWindows(name: string): Promise<{ warnings: string[] }> {
  return responseBody(api.POST("/api/v1/pipelines/{name}/close-windows", { params: { path: { name } }, headers: { "content-type": "application/json" } }));
}

export function deletePipeline(name: string): Promise<unknown> {
  return responseBody(api.DELETE("/api/v1/pipelines/{name}", { params: { path: { name } } }));
}

/** The errors of a refused text. Empty for any other failure. */
export function textErrorsOf(error: unknown): TextError[] {
  if (!(error instanceof ProblemError) || error.problem.code !== "invalid_pipeline") return [];
  const errors: unknown[] = error.problem.errors ?? [];
  return errors as TextError[];
}

/** A reviver for JSON.parse. A browser that does not pass the source text keeps the rounded number. */
function exactTime(name: string, value: unknown, context?: { source?: string }): unknown {
  const isRounded = name.endsWith("_ms") && typeof value === "number" && !Number.isSafeInteger(value);
  return isRounded && context?.source !== undefined ? BigInt(context.source) : value;
}

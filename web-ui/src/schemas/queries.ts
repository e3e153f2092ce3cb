// The registry queries that other pages need too.
import { useQuery } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";
import type { PayloadFormat } from "../api/records";
import { clusterQuery } from "../brokers/queries";

export type Subject = Schemas["SubjectSummary"];

const SUBJECTS_MAX = 10_000;

interface Registry {
  /** Until then, and if the node does not say, it counts as a broker. */
  isKnown: boolean;
  /** Whether the node has the registry's routes. A worker has none. */
  isServed: boolean;
  /** The format that decodes the most. A worker decodes by schemas only if it is configured with a registry. */
  format: PayloadFormat;
}

/** What the node can do with schemas. That does not change while it runs, so this does not poll. */
export function useRegistry(): Registry {
  const { data, isFetched } = useQuery({ ...clusterQuery, staleTime: Number.POSITIVE_INFINITY, refetchInterval: false, retryOnMount: false });
  return { isKnown: isFetched, isServed: typeof data?.worker_id !== "number", format: data?.decodes_schemas === false ? "auto" : "schema" };
}

export function fetchSubjects(query: { search?: string; deleted?: boolean; offset?: number; limit?: number }, signal: AbortSignal) {
  return responseBody(api.GET("/api/v1/subjects", { params: { query: { limit: SUBJECTS_MAX, ...query } }, signal }));
}

/** The subjects `TOPIC-key` and `TOPIC-value`, if they exist. */
export async function fetchTopicSubjects(topic: string, signal: AbortSignal): Promise<Record<"key" | "value", Subject | undefined>> {
  const { subjects } = await fetchSubjects({ search: `${topic}-` }, signal);
  const of = (part: string) => subjects.find(({ name }) => name === `${topic}-${part}`);
  return { key: of("key"), value: of("value") };
}

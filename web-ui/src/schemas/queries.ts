// The registry queries that other pages need too.
import { useQuery } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";
import { clusterQuery } from "../brokers/queries";

export type Subject = Schemas["SubjectSummary"];

const SUBJECTS_MAX = 10_000;

/** A worker has no registry. True until that is known. A node keeps its role, so this does not poll. */
export function useHasRegistry(): boolean {
  const { data } = useQuery({ ...clusterQuery, staleTime: Number.POSITIVE_INFINITY, refetchInterval: false, retryOnMount: false });
  return typeof data?.worker_id !== "number";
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

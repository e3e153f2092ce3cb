// The schemas that the produce form uses.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import type { Payload, RecordSchema } from "../api/records";
import { fetchTopicSubjects, type Subject } from "../schemas/queries";
import { emptyObject } from "./schemaForm";

function fetchFields(subject: string, query: { version?: number; message?: string }, signal: AbortSignal) {
  return responseBody(api.GET("/api/v1/subjects/{subject}/fields", { params: { path: { subject }, query }, signal }));
}

export function fieldsQuery(schema: RecordSchema | undefined) {
  return queryOptions({
    queryKey: ["fields", schema],
    queryFn: ({ signal }) => fetchFields(schema?.subject ?? "", { version: schema?.version, message: schema?.message }, signal),
    enabled: schema !== undefined,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
}

/** An empty key and value by the latest versions of the topic's subjects. A part without a subject is absent. */
export function blanksQuery(topic: string) {
  return queryOptions({
    queryKey: ["blanks", topic],
    queryFn: async ({ signal }) => {
      const blank = async (subject: Subject | undefined): Promise<Payload | undefined> => {
        if (subject === undefined) return undefined;
        const { id, version, value } = await fetchFields(subject.name, {}, signal);
        return { kind: "json", text: value.kind === "object" ? emptyObject(value) : "", schema: { id, subject: subject.name, version } };
      };
      const subjects = await fetchTopicSubjects(topic, signal);
      const [key, value] = await Promise.all([blank(subjects.key), blank(subjects.value)]);
      return { key, value };
    },
    // An open form keeps its schemas.
    staleTime: Number.POSITIVE_INFINITY,
    refetchOnWindowFocus: false,
    refetchOnReconnect: false,
    gcTime: 0,
  });
}

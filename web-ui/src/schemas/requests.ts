// The requests of the schema pages. Most use Confluent's API.
import { keepPreviousData, queryOptions } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";
import { isMissing } from "../api/problem";
import { fetchSubjects } from "./queries";
import type { SubjectsSearch } from "./search";

export type Version = Schemas["RegisteredSchema"];
export type NewSchema = Schemas["NewSchema"];

export const PAGE_SUBJECTS = 100;
/** Each schema that refers to a version takes a request. */
const REFERRERS_MAX = 20;

export function subjectsQuery({ filter, deleted, page = 1 }: SubjectsSearch) {
  return queryOptions({
    queryKey: ["subjects", filter, deleted, page],
    queryFn: ({ signal }) =>
      fetchSubjects({ search: filter, deleted: deleted === "shown", offset: (page - 1) * PAGE_SUBJECTS, limit: PAGE_SUBJECTS }, signal),
    placeholderData: keepPreviousData,
  });
}

/** A subject's settings and version numbers. `live` leaves out the soft-deleted ones. */
export function subjectQuery(subject: string) {
  return queryOptions({
    queryKey: ["subject", subject],
    queryFn: async ({ signal }) => {
      const numbers = (deleted: boolean) =>
        responseBody(api.GET("/subjects/{subject}/versions", { params: { path: { subject }, query: { deleted } }, signal }));
      const [all, live, { subjects }] = await Promise.all([
        numbers(true),
        numbers(false).catch((error: unknown) => (isMissing(error) ? [] : Promise.reject(error))),
        fetchSubjects({ search: subject, deleted: true }, signal),
      ]);
      return { all, live, summary: subjects.find(({ name }) => name === subject) };
    },
  });
}

export function versionQuery(subject: string, version: number | "latest") {
  const params = { path: { subject, version: String(version) }, query: { deleted: version !== "latest" } };
  return queryOptions({
    queryKey: ["subject", subject, "version", version],
    queryFn: ({ signal }) => responseBody(api.GET("/subjects/{subject}/versions/{version}", { params, signal })),
    gcTime: 0,
  });
}

/** The versions that refer to this one, and the number of further schemas that do. */
export function referrersQuery(subject: string, version: number) {
  return queryOptions({
    queryKey: ["subject", subject, "referrers", version],
    queryFn: async ({ signal }) => {
      const path = { subject, version: String(version) };
      const ids = await responseBody(api.GET("/subjects/{subject}/versions/{version}/referencedby", { params: { path }, signal }));
      const holders = ids
        .slice(0, REFERRERS_MAX)
        .map((id) => responseBody(api.GET("/schemas/ids/{id}/versions", { params: { path: { id: String(id) }, query: { subject } }, signal })));
      return { versions: (await Promise.all(holders)).flat(), more: ids.length - holders.length };
    },
  });
}

export function checkSchema(subject: string, body: NewSchema, signal: AbortSignal) {
  return responseBody(api.POST("/api/v1/subjects/{subject}/check", { params: { path: { subject } }, body, signal }));
}

export function register(subject: string, body: NewSchema) {
  return responseBody(api.POST("/subjects/{subject}/versions", { params: { path: { subject } }, body }));
}

export function setLevel(subject: string, compatibility: string) {
  return responseBody(api.PUT("/config/{subject}", { params: { path: { subject } }, body: { compatibility } }));
}

/** Deletes one version, or else the whole subject. */
export function remove(subject: string, version: number | undefined, permanent: boolean): Promise<unknown> {
  const query = { permanent };
  if (version === undefined) return responseBody(api.DELETE("/subjects/{subject}", { params: { path: { subject }, query } }));
  return responseBody(api.DELETE("/subjects/{subject}/versions/{version}", { params: { path: { subject, version: String(version) }, query } }));
}

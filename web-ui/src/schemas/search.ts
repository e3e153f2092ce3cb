// The query parameters of the schema pages.
import { countOf, oneOf, textOf, type ZoneSearch, zoneOf } from "../search";

type Raw = Record<string, unknown>;

const VERSION_MAX = 2_147_483_647;

export interface SubjectsSearch extends ZoneSearch {
  filter?: string;
  deleted?: "shown";
  page?: number;
}

export function subjectsSearch(raw: Raw): SubjectsSearch {
  return { ...zoneOf(raw), filter: textOf(raw, "filter"), deleted: oneOf(raw, "deleted", ["shown"] as const), page: countOf(raw, "page") || undefined };
}

export interface SubjectSearch extends ZoneSearch {
  /** The latest if absent. */
  version?: number;
  /** The version to compare it with. */
  compare?: number;
}

export function subjectSearch(raw: Raw): SubjectSearch {
  return { ...zoneOf(raw), version: countOf(raw, "version", VERSION_MAX) || undefined, compare: countOf(raw, "compare", VERSION_MAX) || undefined };
}

/** With `subject`, the editor starts from that subject's latest version. */
export function newSchemaSearch(raw: Raw): ZoneSearch & { subject?: string } {
  return { ...zoneOf(raw), subject: textOf(raw, "subject") };
}

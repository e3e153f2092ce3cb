// The typed API client. It uses JSON.parse, which rounds large numbers, so records are read by records.ts instead.
import createClient from "openapi-fetch";
import { uiRoot } from "../base";
import { problemOf } from "./problem";
import { send } from "./session";
import type { components, paths } from "./schema";

export type Schemas = components["schemas"];

/** The parent of `/ui/` and `/api/`. */
const serverRoot = new URL("..", uiRoot);

export function serverUrl(path: string): string {
  return new URL(path.replace(/^\//, ""), serverRoot).href;
}

export const api = createClient<paths>({ baseUrl: serverRoot.href.replace(/\/$/, ""), fetch: send });

interface CallResult<Data> {
  data?: Data;
  error?: unknown;
  response: Response;
}

/** Returns the response body, or throws a `ProblemError`. */
export async function responseBody<Data>(call: Promise<CallResult<Data>>): Promise<Data> {
  const { data, error, response } = await call;
  if (!response.ok) throw problemOf(response.status, error);
  return data as Data;
}

/** Throws if JSON.parse may have rounded this offset. */
export function assertExact(number: number | null | undefined): number | null {
  if (number === null || number === undefined) return null;
  if (!Number.isSafeInteger(number)) throw new RangeError(`${number} is too large to display exactly`);
  return number;
}

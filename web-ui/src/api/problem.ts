// Wraps the server's problem documents (RFC 9457) as errors.
import type { components } from "./schema";

export type Problem = components["schemas"]["Problem"];

export class ProblemError extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail || problem.title);
    this.name = "ProblemError";
    this.problem = problem;
  }
}

/** Whether the user lacks a right. */
export function isForbidden(error: unknown): boolean {
  return error instanceof ProblemError && error.problem.status === 403;
}

export function isMissing(error: unknown): boolean {
  return error instanceof ProblemError && error.problem.status === 404;
}

/** Where a read can go on, if it has failed because the records at its cursor are gone. */
export function correctedCursor(error: unknown): string | undefined {
  return error instanceof ProblemError ? (error.problem.next ?? undefined) : undefined;
}

/** The error format of Confluent's API. */
function isRegistryError(value: unknown): value is { error_code: number; message: string } {
  return typeof value === "object" && value !== null && "error_code" in value && "message" in value;
}

function isProblem(value: unknown): value is Problem {
  return typeof value === "object" && value !== null && "code" in value && "detail" in value;
}

/** Converts an error response. The body may come from a proxy and not be a problem document. */
export function problemOf(status: number, body: unknown): ProblemError {
  if (isProblem(body)) return new ProblemError(body);
  const cause = isRegistryError(body)
    ? { detail: body.message, code: String(body.error_code) }
    : { detail: `unexpected response with status ${status}, probably from a proxy`, code: "no_problem_document" };
  return new ProblemError({
    type: "about:blank",
    title: `HTTP ${status}`,
    status,
    ...cause,
    request_id: "",
  } as Problem);
}

export async function problemOfResponse(response: Response): Promise<ProblemError> {
  const text = await response.text();
  try {
    return problemOf(response.status, JSON.parse(text) as unknown);
  } catch {
    return problemOf(response.status, null);
  }
}

/** The message to display for any thrown value. */
export function errorMessage(error: unknown): string {
  if (error instanceof ProblemError) return error.message;
  if (error instanceof DOMException && error.name === "TimeoutError") return "the server did not answer in time";
  if (error instanceof TypeError) return `cannot reach the server (${error.message})`;
  return error instanceof Error ? error.message : String(error);
}

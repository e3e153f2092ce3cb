// Who the user is, and what they may do.
import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";
import { ProblemError } from "../api/problem";

export type Whoami = Schemas["Whoami"];
export type Operation = "Read" | "Write" | "Create" | "Delete" | "Alter" | "Describe" | "DescribeConfigs" | "AlterConfigs";

/** The cluster has no name. A topic without one stands for any topic. */
export interface Resource {
  type: "cluster" | "topic" | "group" | "transactional-id";
  name?: string;
}

export const CLUSTER: Resource = { type: "cluster" };
export const MODULES: Resource = { type: "topic", name: "__millstream_plugins" };
export const ofTopic = (name?: string): Resource => ({ type: "topic", name });
/** ACLs have no resource type for these two, so a topic stands for each. */
export const ofProcessor = (name: string): Resource => ofTopic(`${name}-changelog`);
export const ofPipeline = (name: string): Resource => ofTopic(`${name}.`);
/** The subjects `T-key` and `T-value` follow the topic T, and any other the topic of its own name. A context does not count. */
export const ofSubject = (name?: string): Resource => ofTopic(name?.replace(/^:\.[^:]*:/, "").replace(/(?<=.)-(key|value)$/, ""));

const RIGHTS_POLL_MS = 30_000;

export const whoamiQuery = queryOptions({
  queryKey: ["whoami"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/whoami", { signal })),
  retry: false,
  retryOnMount: false,
  staleTime: RIGHTS_POLL_MS,
  refetchInterval: RIGHTS_POLL_MS,
});

export const loginMethodsQuery = queryOptions({
  queryKey: ["login"],
  queryFn: ({ signal }) => responseBody(api.GET("/api/v1/login", { signal })),
  staleTime: Number.POSITIVE_INFINITY,
});

export function needsLogin(error: unknown): boolean {
  return error instanceof ProblemError && (error.problem.status === 401 || error.problem.code === "tokens_unavailable");
}

export function userName(principal: string): string {
  return principal.replace(/^User:/, "");
}

/** True until it is known. The node checks each request anyway. */
export function useRight(operation: Operation, { type, name }: Resource): boolean {
  const { data: user } = useQuery(whoamiQuery);
  const { data: asked } = useQuery({
    queryKey: ["whoami", type, name],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/whoami", { params: { query: { resource_type: type, name } }, signal })),
    enabled: type !== "cluster" && user?.has_authorizer === true && !user.super_user,
    staleTime: RIGHTS_POLL_MS,
    refetchInterval: RIGHTS_POLL_MS,
  });
  return (type === "cluster" ? user : asked)?.operations.includes(operation) ?? true;
}

export function resourceText({ type, name }: Resource): string {
  if (type === "cluster") return "the cluster";
  if (name === undefined) return "any topic";
  return type === "topic" && name.endsWith(".") ? `the topics ${name}*` : `${type.replace("-", " ")} ${name}`;
}

// API requests that read a processor's state, or test a deployment.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody } from "../api/client";
import { readStorePage, readTestOutcome, type TestOutcome } from "./entries";
import type { Spec } from "./queries";
import type { StateSearch } from "./search";

const POLL_MS = 3000;

export function stateQuery(name: string, { store, partition, key, match, format, cursor }: StateSearch) {
  const query = { store, partition, key_format: format, cursor, ...(match === "from" ? { start: key } : { key }) };
  return queryOptions({
    queryKey: ["processor", name, "state", query],
    queryFn: async ({ signal }) => {
      const request = { params: { path: { name }, query }, parseAs: "text", signal } as const;
      return readStorePage(await responseBody(api.GET("/api/v1/processors/{name}/state", request)));
    },
    refetchInterval: POLL_MS,
  });
}

export interface Sample {
  partition: number;
  limit: number;
}

export async function testProcessor(name: string, body: Spec, query: Sample): Promise<TestOutcome> {
  const request = { params: { path: { name }, query }, body, parseAs: "text" } as const;
  return readTestOutcome(await responseBody(api.POST("/api/v1/processors/{name}/test", request)));
}

// Counts the faults of a pipeline's processors for the pipeline. The overview names only the processors.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../api/client";

type Fault = Pick<Schemas["Fault"], "severity" | "subject">;
export type Owned = Pick<Schemas["Processor"], "name" | "pipeline">;

const processorsOf = (faults: Fault[]) => [...new Set(faults.flatMap(({ subject: { kind, name } }) => (kind === "processor" ? name : [])))];

export const pipelineOf = (name: string, processors: Owned[]) => processors.find((processor) => processor.name === name)?.pipeline;

/** The processors of the cluster. They are requested only when the set of those with a fault changes. */
export function useProcessorsFor(faults: Fault[]): Owned[] {
  const names = processorsOf(faults).sort();
  const query = useQuery({
    queryKey: ["cluster", "owners", names],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/processors", { signal })),
    enabled: names.length > 0,
    placeholderData: keepPreviousData,
  });
  return query.data?.processors ?? [];
}

/** How many pipelines and sinks, which share a page, and how many other processors, have a fault that does not end by itself. */
export function attentionOf(faults: Fault[], processors: Owned[]): { pipelines: number; processors: number } {
  const lasting = faults.filter(({ severity }) => severity !== "recovering");
  const sinks = new Set(lasting.flatMap(({ subject: { kind, name } }) => (kind === "sink" ? name : [])));
  const owners = processorsOf(lasting).map((name) => pipelineOf(name, processors));
  const pipelines = owners.filter((owner) => owner !== undefined);
  return { pipelines: new Set(pipelines).size + sinks.size, processors: owners.length - pipelines.length };
}

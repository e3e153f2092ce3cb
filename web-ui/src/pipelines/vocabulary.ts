// Collects what the editor suggests in a pipeline. A request that fails only leaves its suggestions out.
import { useQuery } from "@tanstack/react-query";
import type { Vocabulary } from "../editor/vocabulary";
import { topicsQuery } from "../topics/queries";
import { type Preview, sampleQuery, schemaQuery } from "./requests";

export function useVocabulary(text: string, preview: Preview | undefined): Vocabulary {
  const schema = useQuery(schemaQuery).data;
  const topics = useTopicNames();

  // A text that is written from the top has its input long before it has a preview.
  const [, list, from] = /^ *from:\s+(\[ *|- +)?["']?([\w.-]+)/m.exec(text) ?? [];
  const sample = useQuery(sampleQuery(topics.find((name) => name === from))).data ?? [];
  // Only the preview has records of the other topics in a list.
  const input = sample.length > 0 && list === undefined ? sample : [...sample, ...(preview?.input ?? [])];

  return { schema, topics, samples: [input, ...(preview?.steps ?? []).map(({ records }) => records)] };
}

export function useTopicNames(): string[] {
  const topics = useQuery(topicsQuery()).data?.topics ?? [];
  return topics.filter(({ internal }) => !internal).map(({ name }) => name);
}

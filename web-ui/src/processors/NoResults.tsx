// Says why a processor has no results yet, with a command that produces its first input record.
import { useQuery } from "@tanstack/react-query";
import { serverUrl } from "../api/client";
import { shellWord, Starts } from "../parts/Copy";
import { Empty } from "../parts/Notice";
import { exampleValue } from "./fields";
import { type Processor, statusQuery, useModule } from "./queries";

const PAGE_LOADED_AT = Date.now();

export function NoResults({ processor }: { processor: Processor }) {
  const value = exampleValue(useModule(processor.module)?.parameters ?? [], processor.config, fieldsOf(processor));
  const hasRead = (useQuery(statusQuery(processor.name)).data?.records.read ?? 0) > 0;
  if (processor.state !== "running") return <Empty>No results yet. The processor's state is “{processor.state}”.</Empty>;
  // An example record does not belong among real ones.
  if (hasRead) return <Empty>No results yet. {reasonOf(processor)}</Empty>;
  const url = serverUrl(`/api/v1/topics/${processor.input}/records`);
  const body = JSON.stringify({ records: [{ key: "example", value }] });
  const start = {
    title: "No results yet",
    text: adviceOf(processor),
    command: `curl ${shellWord(url)} -H 'content-type: application/json' -d ${shellWord(body)}`,
  };
  return <Starts starts={[start]} />;
}

/** The fields that the processor itself reads, with a value for each. */
function fieldsOf({ rekey, table, time }: Processor): Record<string, number> {
  const key = rekey?.field || table?.count_by;
  return {
    ...(key !== undefined && { [key]: 1 }),
    ...(time.startsWith("field:") && { [time.slice("field:".length)]: PAGE_LOADED_AT }),
  };
}

function reasonOf({ kind, emit, join }: Processor): string {
  if (join !== undefined) return "A result appears when records of both topics have the same key.";
  if (kind === "transform") return "The module decides which records give a result.";
  return emit === "final" ? "A result appears when a later record closes its window." : "A result appears after each accepted record.";
}

function adviceOf(processor: Processor): string {
  const { emit, join } = processor;
  if (join !== undefined) return `Produce a record to ${join.with}, then one with the same key to the input topic.`;
  return `${reasonOf(processor)} Produce ${emit === "final" ? "records" : "one"} to the input topic.`;
}

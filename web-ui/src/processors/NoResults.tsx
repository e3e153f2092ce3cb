// Says why a processor has no results yet, with a command that produces an input record.
import { serverUrl } from "../api/client";
import { shellWord, Starts } from "../parts/Copy";
import { Empty } from "../parts/Notice";
import { exampleValue } from "./fields";
import { type Processor, useModule } from "./queries";

const PAGE_LOADED_AT = Date.now();

export function NoResults({ processor }: { processor: Processor }) {
  const value = exampleValue(useModule(processor.module)?.parameters ?? [], processor.config, fieldsOf(processor));
  if (processor.state !== "running") return <Empty>No results yet. The processor's state is “{processor.state}”.</Empty>;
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

function adviceOf({ kind, emit, join }: Processor): string {
  if (join !== undefined) return `Produce a record to ${join.with}, then one with the same key to the input topic.`;
  if (kind === "transform") return "The module decides which records give a result. Produce one to the input topic.";
  return emit === "final"
    ? "A result appears when a later record closes its window. Produce records to the input topic."
    : "A result appears after each accepted record. Produce one to the input topic.";
}

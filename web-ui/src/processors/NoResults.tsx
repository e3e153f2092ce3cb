// Says why a processor has no results yet, with a command that produces an input record.
import { serverUrl } from "../api/client";
import { shellWord, Starts } from "../parts/Copy";
import { Empty } from "../parts/Notice";
import { exampleValue } from "./fields";
import { type Processor, useModule } from "./queries";

export function NoResults({ processor }: { processor: Processor }) {
  const value = exampleValue(useModule(processor.module)?.parameters ?? [], processor.config);
  if (processor.state !== "running") return <Empty>No results yet. The processor's state is “{processor.state}”.</Empty>;
  const url = serverUrl(`/api/v1/topics/${processor.input}/records`);
  const body = JSON.stringify({ records: [{ key: "example", value }] });
  const start = {
    title: "No results yet",
    text:
      processor.emit === "final"
        ? "A result appears when a later record closes its window. Produce records to the input topic."
        : "A result appears after each accepted record. Produce one to the input topic.",
    command: `curl ${shellWord(url)} -H 'content-type: application/json' -d ${shellWord(body)}`,
  };
  return <Starts starts={[start]} />;
}

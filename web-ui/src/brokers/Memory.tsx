// What each broker uses its memory budget for. On a worker, it shows the workers.
import { useQuery } from "@tanstack/react-query";
import type { Schemas } from "../api/client";
import { formatBytes } from "../format";
import { Section } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { memoryQuery, useIsWorker } from "./queries";

type NodeMemory = Schemas["NodeMemory"];

const PURPOSES: Record<string, string> = {
  connections: "Connections",
  kafka_requests: "Kafka requests",
  kafka_responses: "Kafka responses",
  http_bodies: "HTTP bodies",
  http_reads: "HTTP reads",
  http_responses: "HTTP responses",
  caches: "Caches",
  lookup_tables: "Lookup tables",
  plugins: "Scripts and modules",
  backups: "Backups",
};

export function Memory() {
  const memory = useQuery(memoryQuery);
  const kind = useIsWorker() ? "Worker" : "Broker";
  const missing = memory.data?.missing_nodes ?? [];

  return (
    <Section title="Memory" summary="When a node has used up its budget, clients get smaller responses or wait.">
      <QueryState query={memory} what="the use of memory" />
      {memory.isSuccess && (
        <Rows
          label="Memory"
          columns={columns(kind)}
          rows={memory.data.nodes}
          rowKey={({ id }) => id}
          marks={({ id }) => ({ "data-memory": id })}
        />
      )}
      {memory.isSuccess && (
        <p className="footnote">Resident memory also has what the budget does not count, such as the program and compiled modules.</p>
      )}
      {missing.length > 0 && <p className="footnote">These nodes did not report their memory: {missing.join(", ")}</p>}
    </Section>
  );
}

function columns(kind: string): Column<NodeMemory>[] {
  return [
    { header: kind, className: "w20", cell: ({ id }) => <b>{`${kind} ${id}`}</b> },
    { header: "Used of budget", className: "w30", cell: (node) => `${formatBytes(usedBytes(node))} of ${formatBytes(node.budget_bytes)}` },
    { header: "Used for", className: "full", cell: usesText },
    { header: "Resident", className: "num under last", before: "resident", cell: ({ resident_bytes }) => formatBytes(resident_bytes) },
  ];
}

function usedBytes({ purposes }: NodeMemory): number {
  return purposes.reduce((sum, { used_bytes }) => sum + used_bytes, 0);
}

/** The largest use comes first. */
function usesText({ purposes }: NodeMemory): string {
  const used = purposes.filter(({ used_bytes }) => used_bytes > 0).toSorted((left, right) => right.used_bytes - left.used_bytes);
  return used.map(({ name, used_bytes }) => `${PURPOSES[name] ?? name} ${formatBytes(used_bytes)}`).join(" · ");
}

// The figures that the list of queues and a queue's page share.
import { formatCount, formatQuantity } from "../format";
import { TopicLink } from "../parts/Links";
import type { Column } from "../parts/Rows";
import type { Queue } from "./requests";

export function countText(count: number | null): string {
  return count === null ? "unknown" : formatCount(count);
}

export const BACKLOG_COLUMNS: Column<Pick<Queue, "waiting" | "in_flight">>[] = [
  { header: "Waiting", className: "num under", before: "waiting", cell: ({ waiting }) => countText(waiting) },
  { header: "In flight", className: "num under", before: "in flight", cell: ({ in_flight: locked }) => countText(locked) },
];

export function DeadLetters({ queue: { settings, dead_letter_topic_records: count } }: { queue: Queue }) {
  if (settings === null) return "unknown";
  if (settings.dead_letter_topic === null) return "None, so failed messages are skipped";
  return (
    <>
      <TopicLink topic={settings.dead_letter_topic} /> {count !== null && `holds ${formatQuantity(count, "message")}`}
    </>
  );
}

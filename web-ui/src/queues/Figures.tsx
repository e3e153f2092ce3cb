// The figures that the list of queues and a queue's page share.
import { formatCount, formatQuantity } from "../format";
import { TopicLink } from "../parts/Links";
import type { Column } from "../parts/Rows";
import type { Queue } from "./requests";

type Backlog = Pick<Queue, "waiting" | "waiting_is_exact" | "in_flight">;

export function countText(count: number | null): string {
  return count === null ? "unknown" : formatCount(count);
}

export function waitingText({ waiting, waiting_is_exact: isExact }: Backlog): string {
  return waiting === null || isExact ? countText(waiting) : `at most ${formatCount(waiting)}`;
}

export const BACKLOG_COLUMNS: Column<Backlog>[] = [
  { header: "Waiting", className: "num under", before: "waiting", cell: waitingText },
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

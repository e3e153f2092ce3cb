// The tasks of a sink, one per input partition, and the action that skips the record that holds one up.
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { useIsWorker } from "../brokers/queries";
import { formatCount } from "../format";
import { ActionDialog } from "../parts/ActionDialog";
import { Section } from "../parts/Head";
import { MessageLink } from "../parts/Links";
import { Empty } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { StateBadge } from "../processors/StateBadge";
import { type RecordPosition, skip, type Status, type Task } from "./requests";

const TASKS_PER_PAGE = 50;

export function Tasks({ status: { name, from, tasks } }: { status: Status }) {
  const isWorker = useIsWorker();
  const [pageNumber, setPageNumber] = useState<number>();
  // The dialog keeps the record that it was opened for, even if the task moves on.
  const [skipping, setSkipping] = useState<RecordPosition | null>(null);

  const heldUpFirst = tasks.toSorted((a, b) => Number(blockingRecord(a) === null) - Number(blockingRecord(b) === null));
  const page = pageOf(heldUpFirst, TASKS_PER_PAGE, pageNumber);

  return (
    <Section title="Tasks">
      {tasks.length === 0 ? (
        <Empty>No tasks are running.</Empty>
      ) : (
        <Rows
          label="Tasks"
          columns={taskColumns(name, isWorker, setSkipping)}
          rows={page.rows}
          rowKey={({ partition }) => partition}
          marks={({ partition, position }) => ({ "data-task": partition, "data-position": position ?? undefined })}
        />
      )}
      <Pager page={page} onPage={setPageNumber} />
      {skipping !== null && (
        <ActionDialog
          title="Skip record"
          failure="Could not skip the record"
          request={() => skip(name, skipping)}
          onClose={() => setSkipping(null)}
        >
          <p>
            The record at <MessageLink at={{ topic: from, ...skipping }} /> becomes a dead letter, which you can redrive later.
          </p>
          <p>If retention has deleted it, the sink continues with the first record that is left.</p>
        </ActionDialog>
      )}
    </Section>
  );
}

function taskColumns(sink: string, isWorker: boolean, onSkip: (record: RecordPosition) => void): Column<Task>[] {
  const skipButton = (task: Task) => {
    const record = blockingRecord(task);
    if (record === null) return null;

    return (
      <Needs right="Alter" on={ofProcessor(sink)}>
        <button type="button" className="button" aria-label={`Skip a record of partition ${task.partition}`} onClick={() => onSkip(record)}>
          Skip
        </button>
      </Needs>
    );
  };

  return [
    { header: "Partition", className: "num fit", before: "Partition", cell: ({ partition }) => partition },
    { header: "State", cell: ({ state }) => <StateBadge state={state} /> },
    { header: isWorker ? "Worker" : "Broker", className: "num wide", cell: ({ broker }) => broker },
    { header: "Position", className: "num wide", cell: ({ position }) => formatCount(position) },
    { header: "Lag", className: "num under", before: "Lag", cell: ({ lag }) => formatCount(lag) },
    { header: "Waiting", className: "num under", before: "Waiting", cell: ({ waiting }) => formatCount(waiting) },
    { header: "Failing", className: "num under", before: "Failing", cell: ({ failing }) => formatCount(failing) },
    { header: "Concurrency", className: "num wide", cell: ({ concurrency }) => formatCount(concurrency) },
    { header: "Actions", headerContent: null, className: "num under last", cell: skipButton },
  ];
}

/** The first unfinished record of a task that has stopped, or whose requests fail. */
function blockingRecord({ partition, state, position, lag, failing }: Task): RecordPosition | null {
  const isHeldUp = lag !== 0 && (failing > 0 || state === "stopped");
  return isHeldUp && position !== null ? { partition, offset: position } : null;
}

// The tasks of a processor, one per input partition.
import { memo } from "react";
import { useIsWorker } from "../brokers/queries";
import { formatCount } from "../format";
import { Section } from "../parts/Head";
import { Empty } from "../parts/Notice";
import { Level } from "../parts/Quantities";
import { Time } from "../parts/Time";
import { useProcessor } from "./current";
import type { Status, Task } from "./queries";
import { Reason } from "./Reason";
import { StateBadge } from "./StateBadge";

const NUMBERS = [
  { field: "broker", header: "Broker", className: "num wide" },
  { field: "position", header: "Position", className: "num wide" },
  { field: "end_offset", header: "End", className: "num wide" },
  { field: "right_position", header: "Right position", className: "num wide" },
  { field: "right_end_offset", header: "Right end", className: "num wide" },
  { field: "lag", header: "Lag", className: "num under" },
  { field: "processed", header: "Processed", className: "num under" },
  { field: "late", header: "Late", className: "num under" },
  { field: "rejected", header: "Rejected", className: "num under" },
  { field: "future_rows", header: "Future", className: "num wide" },
  { field: "null_keys", header: "No key", className: "num wide" },
  { field: "guest_calls", header: "Calls", className: "num wide" },
  { field: "traps", header: "Traps", className: "num wide" },
] as const;
const NUMBERS_WITHOUT_JOIN = NUMBERS.filter(({ field }) => !field.startsWith("right_"));

type NumberColumns = readonly (typeof NUMBERS)[number][];

export function Tasks({ status }: { status: Status }) {
  const numbers: NumberColumns = useProcessor().kind === "join" ? NUMBERS : NUMBERS_WITHOUT_JOIN;
  const isWorker = useIsWorker();
  const summary = (
    <>
      {status.future_rows > 0 && (
        <>
          Records too far in the future: <span data-future-rows>{formatCount(status.future_rows)}</span>.{" "}
        </>
      )}
      {status.state !== "rejecting" && status.last_rejection !== null && (
        <>
          Last rejection: <Reason text={status.last_rejection} />
        </>
      )}
    </>
  );
  if (status.tasks.length === 0) return <Empty>No tasks are running.</Empty>;
  return (
    <Section title="Tasks" summary={summary}>
      <div className="scroll" tabIndex={0} role="group" aria-label="Tasks">
        <table className="rows">
          <thead>
            <tr>
              <th scope="col" className="num fit">
                Partition
              </th>
              <th scope="col">State</th>
              <th scope="col">Stream time</th>
              {numbers.map(({ header }) => (
                <th key={header} scope="col" className="num">
                  {isWorker && header === "Broker" ? "Worker" : header}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {status.tasks.map((task) => (
              <TaskRow key={task.partition} task={task} numbers={numbers} />
            ))}
          </tbody>
        </table>
      </div>
    </Section>
  );
}

/** Memoized because the status is polled every second and can have thousands of tasks. */
const TaskRow = memo(function TaskRow({ task, numbers }: { task: Task; numbers: NumberColumns }) {
  const reason = task.state === "rejecting" ? task.last_rejection : task.reason;
  return (
    <tr data-task={task.partition} data-position={task.position}>
      <td className="num fit" data-before="Partition">
        {task.partition}
      </td>
      <td className={reason ? "full" : undefined}>
        <StateBadge state={task.state} />
        {task.restore_progress !== undefined && (
          <div className="restore nowrap">
            <Level share={task.restore_progress} /> {Math.floor(task.restore_progress * 100)}% of the changelog
          </div>
        )}
        {task.repeated_from !== undefined && (
          <div className="quiet">May have repeated results from offset {formatCount(task.repeated_from[0] ?? null)}</div>
        )}
        {reason && (
          <div className="task-reason wrap">
            <Reason text={reason} />
          </div>
        )}
      </td>
      <td className="wide">{task.stream_time === null ? "–" : <Time millis={task.stream_time} />}</td>
      {numbers.map(({ field, header, className }) => (
        <td key={field} className={className} data-before={header}>
          {formatCount(task[field] ?? null)}
        </td>
      ))}
    </tr>
  );
});

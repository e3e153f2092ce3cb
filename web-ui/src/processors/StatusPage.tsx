// The Status tab of a processor: its settings and tasks.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { memo } from "react";
import { Empty, Loading, ProblemNotice } from "../parts/Notice";
import { Time } from "../parts/Time";
import { formatCount, formatDuration } from "../time";
import { windowText } from "./ProcessorsPage";
import { lagOf, processorQuery, statusQuery, type Task } from "./queries";
import { StateBadge } from "./StateBadge";

const route = getRouteApi("/processors/$processor");

export function StatusPage() {
  const { processor: name } = route.useParams();
  const { data } = useQuery(processorQuery(name));
  const { data: status, error } = useQuery(statusQuery(name));
  return (
    <>
      {data !== undefined && (
        <dl className="facts">
          <dt>Input</dt>
          <dd>
            <Link to="/topics/$topic/messages" params={{ topic: data.input }}>
              {data.input}
            </Link>{" "}
            from {data.from}
          </dd>
          <dt>Output</dt>
          <dd>
            <Link to="/topics/$topic/messages" params={{ topic: data.output }}>
              {data.output}
            </Link>
          </dd>
          <dt>Dead letters</dt>
          <dd>
            <Link to="/topics/$topic/messages" params={{ topic: data.dead_letter_topic }}>
              {data.dead_letter_topic}
            </Link>
          </dd>
          <dt>Changelog</dt>
          <dd>
            <Link to="/topics/$topic/messages" params={{ topic: data.changelog_topic }}>
              {data.changelog_topic}
            </Link>
          </dd>
          <dt>Window</dt>
          <dd>
            {windowText(data)}, emits {data.emit === "update" ? "updates" : "final results"}
          </dd>
          <dt>Future event time limit</dt>
          <dd>{data.max_future_ms === null ? "none" : formatDuration(data.max_future_ms)}</dd>
          <dt>Module</dt>
          <dd className="mono">{data.module}</dd>
          {Object.entries(data.config).map(([key, value]) => (
            <div key={key} style={{ display: "contents" }}>
              <dt>
                <code>{key}</code>
              </dt>
              <dd className="mono">{value}</dd>
            </div>
          ))}
        </dl>
      )}
      <h2>Tasks</h2>
      {error !== null && <ProblemNotice error={error} title="Could not load the status" />}
      {error === null && status === undefined && <Loading what="the status" />}
      {status !== undefined && status.tasks.length === 0 && <Empty>No tasks are running.</Empty>}
      {status !== undefined && status.tasks.length > 0 && (
        <>
          <p className="quiet">
            Total lag: <span data-lag>{formatCount(lagOf(status))}</span> · Future rows:{" "}
            <span data-future-rows>{formatCount(status.future_rows)}</span>
          </p>
          {status.state !== "rejecting" && status.last_rejection !== null && (
            <p className="quiet">Last rejection: {status.last_rejection}</p>
          )}
          <div className="scroll" tabIndex={0} role="region" aria-label="Tasks">
            <table>
              <thead>
                <tr>
                  {["Partition", "Broker", "State", "Position", "End", "Lag", "Stream time", "Processed", "Late"].map(header)}
                  {["Rejected", "Future", "Without key", "Calls", "Traps"].map(header)}
                </tr>
              </thead>
              <tbody>
                {status.tasks.map((task) => (
                  <TaskRow key={task.partition} task={task} />
                ))}
              </tbody>
            </table>
          </div>
        </>
      )}
    </>
  );
}

/** Memoized because the status is polled every second and can have thousands of tasks. */
const TaskRow = memo(function TaskRow({ task }: { task: Task }) {
  return (
    <tr data-task={task.partition} data-position={task.position}>
      <td className="number">{task.partition}</td>
      <td className="number">{task.broker}</td>
      <td>
        <StateBadge state={task.state} />
        {task.reason !== undefined && task.reason !== null && <div className="wrap">{task.reason}</div>}
        {task.state === "rejecting" && <div className="wrap">{task.last_rejection}</div>}
      </td>
      <td className="number">{formatCount(task.position)}</td>
      <td className="number">{formatCount(task.end_offset)}</td>
      <td className="number">{formatCount(task.lag)}</td>
      <td>{task.stream_time === null ? "–" : <Time millis={task.stream_time} />}</td>
      <td className="number">{formatCount(task.processed)}</td>
      <td className="number">{formatCount(task.late)}</td>
      <td className="number">{formatCount(task.rejected)}</td>
      <td className="number">{formatCount(task.future_rows)}</td>
      <td className="number">{formatCount(task.null_keys)}</td>
      <td className="number">{formatCount(task.guest_calls)}</td>
      <td className="number">{formatCount(task.traps)}</td>
    </tr>
  );
});

const header = (name: string) => (
  <th key={name} scope="col" className={name === "State" || name === "Stream time" ? "" : "number"}>
    {name}
  </th>
);

// The Status tab of a processor: its flow, latest results, rejected records and tasks.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import type { CSSProperties } from "react";
import { formatCount, formatQuantity, formatRate } from "../format";
import { NameList, TopicLink } from "../parts/Links";
import { QueryState } from "../parts/Notice";
import { useProcessor } from "./current";
import { emitText, operationText } from "./describe";
import { LatestResults } from "./LatestResults";
import { processorStatsQuery, type Status, statusQuery, useModule } from "./queries";
import { Rejections } from "./Rejections";
import { Tasks } from "./Tasks";

const PIPE_PIXELS_MIN = 2;
const PIPE_PIXELS_MAX = 8;
const OTHER_OUTCOMES = [
  ["filtered", "filtered out"],
  ["unmatched", "without a partner"],
  ["waiting", "waiting for a partner"],
  ["without_key", "without a key"],
  ["deleted_unread", "deleted unread"],
] as const;

export function StatusPage() {
  const { name, pipeline } = useProcessor();
  const query = useQuery(statusQuery(name));
  const { data: status } = query;
  return (
    <>
      <QueryState query={query} what="the status" />
      {status !== undefined && (
        <>
          <Flow status={status} />
          {!pipeline && <LatestResults tasks={status.tasks} />}
          <Rejections />
          <Tasks status={status} />
        </>
      )}
    </>
  );
}

function Flow({ status: { tasks, records } }: { status: Status }) {
  const processor = useProcessor();
  const { name, input, output, module, kind, join, extra_outputs: extraOutputs = [], late_topic: lateTopic } = processor;
  const moduleName = useModule(module)?.name ?? kind;
  const stats = useQuery(processorStatsQuery).data?.processors.find((it) => it.processor.name === name);
  const [rateIn, rateOut] = [stats?.rate_in ?? null, stats?.rate_out ?? null];
  const rateMax = Math.max(rateIn ?? 0, rateOut ?? 0);
  const total = (counter: "processed" | "rejected" | "late") => formatCount(tasks.reduce((sum, task) => sum + task[counter], 0));
  return (
    <div className="flow">
      <div>
        <TopicLink topic={input} className="name" />
        <p>{formatQuantity(tasks.length, "partition")}</p>
        <OtherTopics label="Right side" topics={join === undefined ? [] : [join.with]} />
      </div>
      <Pipe rate={rateIn} rateMax={rateMax} unit="records/s" />
      <div className="mill">
        <b className="wrap">{moduleName}</b>
        <p>{operationText(processor)}</p>
        <p>
          {total("processed")} processed, {total("rejected")} rejected, {total("late")} late
        </p>
        {OTHER_OUTCOMES.filter(([count]) => records[count] > 0).map(([count, label]) => (
          <p key={count} data-records={count}>
            {formatCount(records[count])} {label}
          </p>
        ))}
        <p>
          <Link to="/processors" search={{ view: "topology", filter: name }}>
            Show in the topology
          </Link>
        </p>
      </div>
      <Pipe rate={rateOut} rateMax={rateMax} unit="results/s" />
      <div>
        <TopicLink topic={output} className="name" />
        <p>{emitText(processor)}</p>
        <OtherTopics label="Extra outputs" topics={extraOutputs} />
        <OtherTopics label="Late records" topics={lateTopic === undefined ? [] : [lateTopic]} />
      </div>
    </div>
  );
}

function OtherTopics({ label, topics }: { label: string; topics: string[] }) {
  if (topics.length === 0) return null;
  return (
    <p>
      {label}: <NameList names={topics}>{(topic) => <TopicLink topic={topic} />}</NameList>
    </p>
  );
}

function Pipe({ rate, rateMax, unit }: { rate: number | null; rateMax: number; unit: string }) {
  const pixels = Math.max(PIPE_PIXELS_MIN, Math.round((PIPE_PIXELS_MAX * (rate ?? 0)) / (rateMax || 1)));
  return (
    <div className="pipe" style={{ "--wide": `${pixels}px` } as CSSProperties}>
      {formatRate(rate)} {unit}
    </div>
  );
}

// The drawing of a running pipeline, from its sources and inputs at the top to its output and its sinks.
// Other topics are at the side of their step.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type CSSProperties, useState } from "react";
import { formatCount, formatPipelineLag, formatRate } from "../format";
import { NameList, TopicLink } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Time } from "../parts/Time";
import { processorStatsQuery } from "../processors/queries";
import { Reason } from "../processors/Reason";
import { StateBadge } from "../processors/StateBadge";
import { TopicSinks } from "../sinks/TopicSinks";
import { TopicSources } from "../sources/TopicSources";
import { CloseWindowsButton } from "./CloseWindows";
import { type Inlet, inletsOf, titleOf } from "./flow";
import { NO_HISTORY, rateOf, withReading } from "./rates";
import type { Stage, Status, Step } from "./requests";

const ARROW_PIXELS_MIN = 2;
const ARROW_PIXELS_MAX = 8;
const OUTCOMES = ["dropped", "routed", "late"] as const;
/** A `wasm` step can have state too. Its processor is then named after it. */
const KINDS_WITH_STATE = new Set(["aggregate", "dedupe", "join", "sort"]);
const KINDS_THAT_CAN_PRINT = new Set(["aggregate", "join", "script", "wasm"]);
const WAITS: Record<string, string> = {
  aggregate: "The next window closes when event time reaches",
  sort: "The next record leaves when event time reaches",
};

/** `at` is when the status arrived. */
export function Steps({ status, at }: { status: Status; at: number }) {
  const { name, from, inputs = [from], to, steps, processors } = status;
  const rates = useRates(status, at);
  const rateMax = Math.max(0, ...rates.map(({ sent }) => sent ?? 0));
  const stateful = useProcessorsWithState();

  const inlets = inletsOf(inputs, steps, processors);
  const arrow = (index: number) => <Arrow rates={rates[index]} rateMax={rateMax} inlet={inlets[index]} />;

  return (
    <ol className="steps">
      <li>
        <Inputs topics={inputs} sources={inlets[0]?.sources ?? []} />
      </li>
      {steps.map((step, position) => (
        <li key={step.index} data-step={step.index} data-received={step.received} data-passed={step.passed}>
          {arrow(position)}
          <StepBox pipeline={name} step={step} stateful={stateful} rejecters={inlets[position]?.rejecters ?? []} />
          <Side step={step} right={inlets[position]?.right} />
        </li>
      ))}
      <li>
        {arrow(steps.length)}
        <Topic topic={to} />
        <TopicSinks topic={to} />
      </li>
    </ol>
  );
}

/** The names of the processors whose State tab has a store to show. */
function useProcessorsWithState(): string[] {
  const processors = useQuery(processorStatsQuery).data?.processors ?? [];
  return processors.filter(({ processor }) => processor.stores.length > 0).map(({ processor }) => processor.name);
}

/** The rates at the two ends of an arrow. They differ while a repartition topic between them gains or loses lag. */
interface Rates {
  sent: number | null;
  received: number | null;
}

/** The rates into each step, and last those into the output. */
function useRates({ version, steps }: Status, at: number): Rates[] {
  const [history, setHistory] = useState(NO_HISTORY);
  const counts = steps.flatMap(({ received, passed }) => [received, passed]);
  if (history.readings.at(-1)?.at !== at) setHistory(withReading(history, { at, version, counts }));
  return Array.from({ length: steps.length + 1 }, (_, index) => ({
    sent: rateOf(history, Math.max(0, 2 * index - 1)),
    received: rateOf(history, 2 * index),
  }));
}

/** The lag of a single input is at its arrow. */
function Inputs({ topics, sources }: { topics: string[]; sources: Stage[] }) {
  return (
    <ul className="inputs">
      {topics.map((topic) => (
        <li key={topic} data-input={topic}>
          <TopicSources topic={topic} />
          <Topic topic={topic} reader={topics.length > 1 ? sources.find(({ input }) => input === topic) : undefined} />
        </li>
      ))}
    </ul>
  );
}

/** `verb` tells a screen reader what the step does with the topic. */
function Topic({ topic, reader, verb }: { topic: string; reader?: Stage; verb?: string }) {
  return (
    <div className="topic">
      {verb !== undefined && <span className="hidden">{verb} </span>}
      <TopicLink topic={topic} className="name" />
      {reader !== undefined && (
        <p>
          <Lag stage={reader} />
        </p>
      )}
    </div>
  );
}

function Arrow({ rates, rateMax, inlet }: { rates: Rates | undefined; rateMax: number; inlet: Inlet<Stage> | undefined }) {
  const { sent: rate = null, received = null } = rates ?? {};
  const { sources = [], trackers = [], reader } = inlet ?? {};
  const source = sources.length === 1 ? sources[0] : undefined;
  const pixels = Math.max(ARROW_PIXELS_MIN, Math.round((ARROW_PIXELS_MAX * (rate ?? 0)) / (rateMax || 1)));

  return (
    <div className="down" style={{ "--wide": `${pixels}px` } as CSSProperties}>
      <span data-rate={rate ?? undefined}>{formatRate(rate)} records/s</span>
      {source !== undefined && (
        <>
          , <Lag stage={source} />
        </>
      )}
      {trackers.map((tracker) => (
        <p key={tracker.name} data-tracker={tracker.name}>
          Rows are tracked by{" "}
          <Link className="wrap" to="/processors/$processor" params={{ processor: tracker.name }}>
            {tracker.name}
          </Link>
          , <Lag stage={tracker} />
        </p>
      ))}
      {reader !== undefined && (
        <p data-repartition={reader.input}>
          Repartitioned through <TopicLink topic={reader.input} />,{" "}
          {received !== null && <span className="nowrap">read at {formatRate(received)} records/s,</span>} <Lag stage={reader} />
        </p>
      )}
    </div>
  );
}

function Lag({ stage }: { stage: Stage }) {
  return (
    <>
      <span className="nowrap">lag {formatPipelineLag(stage)}</span> {stage.state !== "running" && <StateBadge state={stage.state} />}
    </>
  );
}

function StepBox({ pipeline, step, stateful, rejecters }: { pipeline: string; step: Step; stateful: string[]; rejecters: string[] }) {
  const { kind, name, line, summary, processor, received, passed, waiting, delayed } = step;
  const hasState = KINDS_WITH_STATE.has(kind) || ((kind === "wasm" || kind === "script") && processor === `${pipeline}.${name ?? kind}`);
  const outcomes = OUTCOMES.filter((outcome) => step[outcome] > 0).map((outcome) => `, ${formatCount(step[outcome])} ${outcome}`);
  return (
    <div className="step">
      <div className="title">
        <b className="wrap">{titleOf(step)}</b>
        {hasState && processor && stateful.includes(processor) && (
          <Link to="/processors/$processor/state" params={{ processor }}>
            State
          </Link>
        )}
        {KINDS_THAT_CAN_PRINT.has(kind) && processor && (
          <Link to="/processors/$processor/logs" params={{ processor }}>
            Logs
          </Link>
        )}
        <span className="quiet nowrap push">line {line}</span>
      </div>
      <p className="mono wrap">{summary}</p>
      <p className="quiet">
        {formatCount(received)} in, {formatCount(passed)} out{outcomes.join("")}
      </p>
      {step.rejected > 0 && <Rejected step={step} rejecters={rejecters} />}
      {delayed && <Delayed delayed={delayed} />}
      {waiting && <Waiting kind={kind} waiting={waiting} />}
      {waiting && <CloseWindowsButton />}
    </div>
  );
}

function Rejected({ step: { rejected, last_rejection: reason }, rejecters }: { step: Step; rejecters: string[] }) {
  return (
    <p className="wrap" data-rejected={rejected}>
      <Marked tone="warn">{formatCount(rejected)} rejected.</Marked> See the dead letters of{" "}
      <NameList names={rejecters}>
        {(processor) => (
          <Link to="/processors/$processor/dead-letters" params={{ processor }}>
            {processor}
          </Link>
        )}
      </NameList>
      .{" "}
      {reason && (
        <span className="quiet">
          Last rejection: <Reason text={reason} />
        </span>
      )}
    </p>
  );
}

function Delayed({ delayed: { records, next_due_ms: due } }: { delayed: NonNullable<Step["delayed"]> }) {
  if (due === null) return null;
  return (
    <p className="quiet" data-delayed={records}>
      {formatCount(records)} waiting. The next record is due at <Time millis={due} />.
    </p>
  );
}

function Waiting({ kind, waiting }: { kind: string; waiting: NonNullable<Step["waiting"]> }) {
  const { needs_time_ms: needed, topic, partition, time_ms: reached } = waiting;
  const time = reached === null ? "has no event time yet" : <>is at <Time millis={reached} /></>;
  return (
    <p className="quiet" data-waiting={String(needed)}>
      {WAITS[kind] ?? "It waits for event time to reach"} <Time millis={needed} />.{" "}
      {partition === null ? (
        <>
          <TopicLink topic={topic} /> is read to its end, and {time}. A later record moves its time on. If the pipeline has{" "}
          <code>idle_after</code>, so does the clock.
        </>
      ) : (
        <>
          Partition {partition} of <TopicLink topic={topic} /> is furthest behind, and {time}.
        </>
      )}
    </p>
  );
}

/** Records leave to the topics of a route, and come from those of a lookup or a join. */
function Side({ step: { kind, topics }, right }: { step: Step; right: Stage | undefined }) {
  if (topics.length === 0) return null;
  return (
    <ul className={kind === "route" ? "side out" : "side"}>
      {[...new Set(topics)].map((topic) => (
        <li key={topic}>
          <Topic topic={topic} reader={right} verb={kind === "route" ? "Writes to" : "Reads"} />
          {kind === "route" && <TopicSinks topic={topic} />}
        </li>
      ))}
    </ul>
  );
}

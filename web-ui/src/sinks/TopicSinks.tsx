// The sinks that read a topic, below that topic in the drawing of a pipeline.
import { useQuery } from "@tanstack/react-query";
import { formatCount, formatQuantity } from "../format";
import { StateBadge } from "../processors/StateBadge";
import { sinksQuery } from "./queries";
import { SinkLink } from "./SinkLink";

export function TopicSinks({ topic }: { topic: string }) {
  const sinks = useQuery(sinksQuery).data?.sinks.filter(({ from }) => from === topic) ?? [];
  if (sinks.length === 0) return null;

  return (
    <div className="sinks">
      <div className="down">read by {formatQuantity(sinks.length, "sink")}</div>
      {sinks.map(({ name, state, connection, lag }) => (
        <div key={name} className="step wrap" data-sink={name}>
          <SinkLink sink={name} /> calls {connection}, <span className="nowrap">lag {formatCount(lag)}</span>{" "}
          {state !== "running" && <StateBadge state={state} />}
        </div>
      ))}
    </div>
  );
}

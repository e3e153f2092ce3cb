// The sources that write a topic, above that topic in the drawing of a pipeline.
import { useQuery } from "@tanstack/react-query";
import { formatCount, formatQuantity } from "../format";
import { StateBadge } from "../processors/StateBadge";
import { sourcesQuery, stateOf } from "./queries";
import { SourceLink } from "./SourceLink";

export function TopicSources({ topic }: { topic: string }) {
  const sources = useQuery(sourcesQuery).data?.sources.filter(({ to }) => to === topic) ?? [];
  if (sources.length === 0) return null;

  return (
    <div className="sources">
      {sources.map((source) => (
        <div key={source.name} className="step wrap" data-source={source.name}>
          <SourceLink source={source.name} /> takes webhooks, <span className="nowrap">{formatCount(source.requests.stored)} stored</span>{" "}
          {stateOf(source) === "failed" && <StateBadge state="failed" />}
        </div>
      ))}
      <div className="down">written by {formatQuantity(sources.length, "source")}</div>
    </div>
  );
}

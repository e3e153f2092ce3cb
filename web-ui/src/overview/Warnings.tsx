// The warnings that this node has logged or observed, the newest first.
import type { Schemas } from "../api/client";
import type { Overview } from "../brokers/queries";
import { formatCount } from "../format";
import { formatClock } from "../parts/geometry";
import { Section } from "../parts/Head";
import { useZone } from "../parts/zone";
import { formatTime } from "../time";

const OPEN_WARNINGS_MAX = 4;

export function Warnings({ overview: { warnings, sampled_at } }: { overview: Overview }) {
  const [zone] = useZone();
  const item = ({ time, subject, message, count }: Schemas["ClusterEvent"], index: number) => (
    <li key={index}>
      <time title={formatTime(time, zone)}>{formatClock(time, zone, sampled_at)}</time>
      <span>
        {prefix(subject, message)}
        {message}
        {count > 1 && <span className="quiet"> ({formatCount(count)} times)</span>}
      </span>
    </li>
  );
  const older = warnings.slice(OPEN_WARNINGS_MAX);
  return (
    <Section title="Recent warnings">
      <div className="log">
        <ol>{warnings.slice(0, OPEN_WARNINGS_MAX).map(item)}</ol>
        {older.length > 0 && (
          <details>
            <summary>{formatCount(older.length)} older</summary>
            <ol>{older.map(item)}</ol>
          </details>
        )}
      </div>
    </Section>
  );
}

/** Names the subject, unless the message does. */
function prefix({ kind, name }: Schemas["Subject"], message: string) {
  const label = kind === "broker" ? `Broker ${name}` : name;
  return !message.includes(label) && <b>{label}: </b>;
}

// Selects the target of a reset and the partitions that it applies to.
import { useState } from "react";
import { Choice } from "../parts/Controls";
import { TimeInput } from "../parts/TimeInput";
import { useZone } from "../parts/zone";
import { fieldOfTime, parseMillis, timeOfField, type Zone } from "../time";
import type { PartitionLag } from "./queries";
import type { ResetSearch, Target } from "./search";

const TARGETS = [
  ["earliest", "Earliest"],
  ["latest", "Latest"],
  ["time", "Time"],
  ["offset", "Offset"],
  ["shift", "Shift"],
] as const;
const HOUR_MS = 3_600_000;

interface ResetControlsProps {
  search: ResetSearch;
  partitions: PartitionLag[];
  onChange: (part: ResetSearch) => void;
}

export function ResetControls({
  search: { to = "earliest", value, topic, partition },
  partitions,
  onChange,
}: ResetControlsProps) {
  const [zone] = useZone();
  // The URL can name a topic or partition that the group has no offset for. The controls must show it too.
  const topics = new Set(partitions.map((row) => row.topic).concat(topic ?? []));
  const numbers = new Set(partitions.flatMap((row) => (row.topic === topic ? row.partition : [])).concat(partition ?? []));
  const choose = (target: Target) => onChange({ to: target, value: target === "time" ? String(startOfHour()) : undefined });
  return (
    <div className="controls reset-controls">
      <span className="quiet wide">Reset to</span>
      <Choice label="Reset to" value={to} options={TARGETS} onChange={choose} />
      {to === "time" && <TimeTarget key={zone} initial={value} zone={zone} onChange={onChange} />}
      {(to === "offset" || to === "shift") && (
        <label key={to} className="field">
          {to === "offset" ? "New offset" : "Shift by"}
          <input
            size={14}
            autoComplete="off"
            defaultValue={value}
            onChange={(event) => onChange({ value: event.target.value })}
          />
        </label>
      )}
      <label className="field">
        Topic
        <select
          value={topic ?? ""}
          onChange={(event) => onChange({ topic: event.target.value || undefined, partition: undefined })}
        >
          <option value="">all</option>
          {Array.from(topics, (name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      {topic !== undefined && (
        <label className="field">
          Partition
          <select
            value={partition ?? ""}
            onChange={({ target }) => onChange({ partition: target.value === "" ? undefined : Number(target.value) })}
          >
            <option value="">all</option>
            {Array.from(numbers, (number) => (
              <option key={number}>{number}</option>
            ))}
          </select>
        </label>
      )}
    </div>
  );
}

function startOfHour(): number {
  return Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
}

function TimeTarget({
  initial,
  zone,
  onChange,
}: {
  initial: string | undefined;
  zone: Zone;
  onChange: ResetControlsProps["onChange"];
}) {
  const millis = parseMillis(initial);
  const [text, setText] = useState(millis === null ? "" : fieldOfTime(millis, zone));
  const change = (typed: string) => {
    setText(typed);
    onChange({ value: timeOfField(typed, zone)?.toString() });
  };
  return (
    <label className="field">
      <TimeInput value={text} onChange={(event) => change(event.target.value)} />
      {zone === "utc" ? "UTC" : "local time"}
    </label>
  );
}

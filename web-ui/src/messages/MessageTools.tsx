// The controls above the message list: partition, start position, page size and format. A selection updates the URL
// immediately. A typed offset or time updates it on submit.
import { type FormEvent, useState } from "react";
import type { PayloadFormat } from "../api/records";
import { Field } from "../parts/Field";
import { TimeInput } from "../parts/TimeInput";
import { fieldOfTime, parseMillis, timeOfField, type Zone } from "../time";
import styles from "./Messages.module.css";
import { type MessagesSearch, PAGE_SIZE_DEFAULT, PAGE_SIZES } from "./search";

type Start = "last" | "earliest" | "offset" | "time" | "live";

const STARTS: [Start, string][] = [
  ["last", "Latest"],
  ["earliest", "Earliest"],
  ["offset", "Offset"],
  ["time", "Time"],
  ["live", "Live"],
];

interface MessageToolsProps {
  search: MessagesSearch;
  partitions: number[];
  zone: Zone;
  onChange: (change: Partial<MessagesSearch>) => void;
}

export function MessageTools({ search, partitions, zone, onChange }: MessageToolsProps) {
  const [kind, argument] = (search.from ?? "last").split(":") as [Start, string?];
  const [start, setStart] = useState<Start>(kind);
  const [offset, setOffset] = useState(kind === "offset" ? (argument ?? "") : "");
  const [time, setTime] = useState(kind === "time" ? fieldOfTime(parseMillis(argument) ?? 0, zone) : "");
  const [error, setError] = useState<string | null>(null);

  const begin = (change: Partial<MessagesSearch>) => {
    setError(null);
    onChange({ ...change, cursor: undefined, open: undefined });
  };
  const choose = (chosen: Start) => {
    setStart(chosen);
    setError(null);
    if (chosen !== "offset" && chosen !== "time") begin({ from: chosen === "last" ? undefined : chosen });
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (start === "offset") {
      const wanted = offset.trim();
      if (!/^\d+$/.test(wanted) || !Number.isSafeInteger(Number(wanted))) setError("Enter a whole number, 0 or greater");
      else begin({ from: `offset:${wanted}` });
    } else if (start === "time") {
      const millis = timeOfField(time, zone);
      if (millis === null || millis < 0) setError("Enter a date and time in 1970 or later");
      else begin({ from: `time:${millis}` });
    } else begin({});
  };

  return (
    <form className={styles.tools} onSubmit={submit}>
      <Field label="Partition">
        {(control) => (
          <select
            {...control}
            data-filter
            value={search.partition ?? "all"}
            onChange={(event) =>
              begin({ partition: event.target.value === "all" ? undefined : Number(event.target.value) })
            }
          >
            <option value="all">All</option>
            {partitions.map((partition) => (
              <option key={partition} value={partition}>
                {partition}
              </option>
            ))}
          </select>
        )}
      </Field>
      <Field label="From">
        {(control) => (
          <select {...control} value={start} onChange={(event) => choose(event.target.value as Start)}>
            {STARTS.map(([value, name]) => (
              <option key={value} value={value}>
                {name}
              </option>
            ))}
          </select>
        )}
      </Field>
      {start === "offset" && (
        <Field label="Offset" error={error}>
          {(control) => (
            <input {...control} inputMode="numeric" value={offset} onChange={(event) => setOffset(event.target.value)} />
          )}
        </Field>
      )}
      {start === "time" && (
        <Field label={zone === "utc" ? "Time (UTC)" : "Time (local)"} error={error}>
          {(control) => <TimeInput {...control} value={time} onChange={(event) => setTime(event.target.value)} />}
        </Field>
      )}
      {(start === "offset" || start === "time") && (
        <button type="submit" className="primary">
          Go
        </button>
      )}
      {start !== "live" && (
        <Field label="Page size">
          {(control) => (
            <select
              {...control}
              value={search.limit ?? PAGE_SIZE_DEFAULT}
              onChange={(event) => onChange({ limit: Number(event.target.value) })}
            >
              {PAGE_SIZES.map((size) => (
                <option key={size}>{size}</option>
              ))}
            </select>
          )}
        </Field>
      )}
      <Field label="Show as">
        {(control) => (
          <select
            {...control}
            value={search.format ?? "auto"}
            onChange={(event) => {
              const format = event.target.value as PayloadFormat;
              onChange({ format: format === "auto" ? undefined : format });
            }}
          >
            <option value="auto">decoded</option>
            <option value="text">text</option>
            <option value="base64">base64</option>
          </select>
        )}
      </Field>
    </form>
  );
}

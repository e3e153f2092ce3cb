// The controls that select messages: text, condition, start position, partition and period.
import { type FormEvent, useEffect, useRef, useState } from "react";
import { formatCount } from "../format";
import { Choice, Find } from "../parts/Controls";
import { useZone } from "../parts/zone";
import { parseMillis, ZONE_NAMES } from "../time";
import { ConditionForm } from "./ConditionForm";
import { PartitionSelect } from "./PartitionSelect";
import { useMessagesRoute } from "./route";
import { FIRST_PAGE, type Period, PERIODS, type Start, startOf } from "./search";
import { parseTypedTime, TIME_HINT, typedTime } from "./typedTime";

/** Each search scans the log, so it starts only after a pause in typing. */
const TYPING_PAUSE_MS = 250;

const STARTS: [Start, string][] = [
  ["last", "Latest"],
  ["earliest", "Earliest"],
  ["time", "Time"],
  ["offset", "Offset"],
  ["live", "Live"],
];

interface MessageToolsProps {
  partitionCount: number;
  showsOptions: boolean;
  onShowOptions: (shows: boolean) => void;
}

export function MessageTools({ partitionCount, showsOptions, onShowOptions }: MessageToolsProps) {
  const { search, change } = useMessagesRoute();
  const [wantsCondition, setWantsCondition] = useState(false);
  const showsCondition = wantsCondition || search.filter !== undefined;
  return (
    <div role="search">
      <div className="controls message-tools">
        <TextSearch />
        <button
          type="button"
          className="button options"
          aria-expanded={showsOptions}
          onClick={() => onShowOptions(!showsOptions)}
        >
          Options
        </button>
        <StartChoice />
        <label className="field optional">
          Partition
          <PartitionSelect
            count={partitionCount}
            none={partitionCount === 1 ? "all" : `all ${formatCount(partitionCount)}`}
            value={search.partition}
            onChange={(partition) => change({ ...FIRST_PAGE, partition })}
          />
        </label>
        {search.from !== "live" && (
          <label className="field optional">
            Within
            <select
              value={search.within ?? ""}
              onChange={({ target }) => change({ ...FIRST_PAGE, within: (target.value as Period | "") || undefined })}
            >
              <option value="">all time</option>
              {Object.entries(PERIODS).map(([period, { label }]) => (
                <option key={period} value={period}>
                  {label}
                </option>
              ))}
            </select>
          </label>
        )}
        <label className="field optional">
          Read
          <select
            value={search.isolation_level ?? ""}
            onChange={({ target }) => change({ ...FIRST_PAGE, isolation_level: target.value === "" ? undefined : "read_uncommitted" })}
          >
            <option value="">committed</option>
            <option value="read_uncommitted">uncommitted</option>
          </select>
        </label>
        {!showsCondition && (
          <button type="button" className="button optional" onClick={() => setWantsCondition(true)}>
            Add condition
          </button>
        )}
      </div>
      {showsCondition && <ConditionForm onRemove={() => setWantsCondition(false)} />}
    </div>
  );
}

function TextSearch() {
  const { search, replace } = useMessagesRoute();
  const timer = useRef<number>(undefined);
  useEffect(() => () => window.clearTimeout(timer.current), []);
  const onType = (text: string | undefined) => {
    window.clearTimeout(timer.current);
    timer.current = window.setTimeout(() => replace({ ...FIRST_PAGE, text }), TYPING_PAUSE_MS);
  };
  return <Find label="Search messages" value={search.text} onChange={onType} />;
}

function StartChoice() {
  const { search, change } = useMessagesRoute();
  const [zone] = useZone();
  const [current, argument] = startOf(search.from);
  // Time and Offset reach the URL only when their form is submitted.
  const [{ start, from }, setChoice] = useState({ start: current, from: search.from });
  if (from !== search.from) setChoice({ start: current, from: search.from });

  const choose = (chosen: Start) => {
    setChoice({ start: chosen, from });
    if (chosen !== "time" && chosen !== "offset") change({ ...FIRST_PAGE, from: chosen === "last" ? undefined : chosen });
  };
  return (
    <>
      <Choice label="Start at" value={start} options={STARTS} onChange={choose} />
      {(start === "time" || start === "offset") && (
        <PositionForm key={`${start} ${from} ${zone}`} start={start} initial={start === current ? argument : undefined} />
      )}
    </>
  );
}

function PositionForm({ start, initial }: { start: "time" | "offset"; initial: string | undefined }) {
  const { change } = useMessagesRoute();
  const [zone] = useZone();
  const isTime = start === "time";
  const [text, setText] = useState(() =>
    isTime ? typedTime(parseMillis(initial) ?? new Date().setMinutes(0, 0, 0), zone) : (initial ?? ""),
  );
  const [isInvalid, setInvalid] = useState(false);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    const position = isTime ? parseTypedTime(text, zone) : parseOffset(text);
    setInvalid(position === undefined);
    if (position !== undefined) change({ ...FIRST_PAGE, from: `${start}:${position}`, within: undefined });
  };
  return (
    <form className="field position" onSubmit={submit}>
      <input
        aria-label={isTime ? `Start time (${ZONE_NAMES[zone]})` : "Start offset"}
        aria-invalid={isInvalid}
        inputMode={isTime ? "text" : "numeric"}
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
      <button type="submit" className="button primary">
        Go
      </button>
      {isInvalid && (
        <span className="bad" role="alert">
          {isTime ? TIME_HINT : "Enter a whole number, 0 or greater"}
        </span>
      )}
    </form>
  );
}

/** Accepts the thousands separators that the table shows. */
function parseOffset(text: string): number | undefined {
  const digits = text.trim().replaceAll(",", "");
  return /^\d+$/.test(digits) && Number.isSafeInteger(Number(digits)) ? Number(digits) : undefined;
}

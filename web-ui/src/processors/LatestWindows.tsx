// The latest windows of a processor's most active keys.
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { formatCount } from "../format";
import { Find } from "../parts/Controls";
import { Section } from "../parts/Head";
import { Empty } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { StreamBadge } from "../parts/StreamBadge";
import { Time } from "../parts/Time";
import { TimeAxis } from "../parts/TimeChart";
import { type KeyBars, layOut, mostActive, openTest } from "./bars";
import { useProcessor } from "./current";
import { numericFields, plottableFields, plottedValue } from "./fields";
import { FieldSelect } from "./FieldSelect";
import type { Followed } from "./FollowedResults";
import type { Task } from "./queries";
import { searchSelector } from "./results";
import type { WindowsSearch } from "./search";
import { type BarScale, WindowBars } from "./WindowBars";

const route = getRouteApi("/processors/$processor/");

const FIELD_COLUMNS_MAX = 3;
const DECIMAL = new Intl.NumberFormat("en", {
  maximumFractionDigits: 2,
  maximumSignificantDigits: 3,
  roundingPriority: "morePrecision",
});

export function LatestWindows({ view, state, isPartial, tasks, stepMs }: Followed & { tasks: Task[]; stepMs: number }) {
  const { name, window, emit } = useProcessor();
  const { filter, chart, field: wanted } = route.useSearch();
  const navigate = route.useNavigate();
  const change = (part: WindowsSearch) =>
    void navigate({ search: (before) => ({ ...before, ...part }), replace: true, resetScroll: false });
  const select = useMemo(() => searchSelector({ filter, sort: "window" }), [filter]);
  const results = select(view);
  const { rows, slots } = useMemo(() => layOut(results, stepMs), [results, stepMs]);
  const [kept, keep] = useState<string[]>([]);
  const shown = mostActive(rows, chart, kept);
  if (view.isCaughtUp && shown.some(({ key }) => !kept.includes(key))) keep(shown.map(({ key }) => key));
  const fields = plottableFields(shown.map(({ latest }) => latest));
  const field = fields.find((candidate) => candidate === wanted) ?? fields[0];
  const streamTimes = tasks.map((task) => task.stream_time);
  const liveStart = view.results.findLast(({ arrival }) => arrival > view.caughtUpAt)?.start;
  const scale = { field, slots, ...extentOf(shown, field), isOpen: openTest(streamTimes, window?.grace_ms ?? 0, liveStart) };
  const newest = results.at(-1);
  const selected = (shown.find(({ key }) => key === chart) ?? shown[0])?.key;
  const actions = (
    <>
      <FieldSelect fields={fields} value={field} onChange={(chosen) => change({ field: chosen })} />
      <Find label="Filter by key" value={filter} onChange={(text) => change({ filter: text })} />
    </>
  );
  const summary = emit !== "final" && field !== undefined && "Outlined windows may still change.";
  return (
    <Section title="Latest windows" summary={state.phase === "open" ? summary : <StreamBadge state={state} />} actions={actions}>
      {newest === undefined ? (
        <Empty onClear={() => change({ filter: undefined })}>No keys match in the latest results.</Empty>
      ) : (
        <div className="windows" data-records={view.records}>
          <Rows
            label="Latest windows by key"
            columns={[
              keyColumn(selected, (key) => change({ chart: key })),
              ...(field === undefined
                ? [TEXT_COLUMN]
                : [barsColumn(scale, selected, Number(newest.start) + stepMs, stepMs), ...fieldColumns(field, fields)]),
            ]}
            rows={shown}
            rowKey={({ key }) => key}
            marks={({ key }) => ({ "data-window-key": key })}
          />
          <p className="footnote">
            {rows.length > shown.length && `${shown.length} of ${formatCount(rows.length)} keys. `}
            The newest window starts at <Time millis={newest.start} />.{" "}
            {(isPartial || view.droppedWindows > 0) && "Older results are left out. "}
            <Link to="/processors/$processor/results" params={{ processor: name }} search={{ filter }}>
              All windows
            </Link>
          </p>
        </div>
      )}
    </Section>
  );
}

function extentOf(rows: KeyBars[], field: string | undefined): { min: number; max: number } {
  const values = rows.flatMap(({ bars }) => bars.map(({ result }) => plottedValue(result, field) ?? 0));
  const [min, max] = [Math.min(0, ...values), Math.max(0, ...values)];
  return { min, max: min === max ? 1 : max };
}

const TEXT_COLUMN: Column<KeyBars> = {
  header: "Latest result",
  className: "full mono wrap",
  cell: ({ latest }) => latest.value ?? "null",
};

function keyColumn(selected: string | undefined, onSelect: (key: string) => void): Column<KeyBars> {
  const cell = ({ key }: KeyBars) => (
    <button type="button" className="name result-key" aria-pressed={key === selected} onClick={() => onSelect(key)}>
      {key || "(empty)"}
    </button>
  );
  return { header: "Key", cell };
}

function barsColumn(scale: BarScale, selected: string | undefined, to: number, stepMs: number): Column<KeyBars> {
  return {
    header: "Windows by start time",
    headerContent: <TimeAxis from={to - scale.slots * stepMs} to={to} end="newest" />,
    className: "w60 full",
    cell: (row) => <WindowBars row={row} scale={scale} isTall={row.key === selected} />,
  };
}

function fieldColumns(plotted: string, fields: string[]): Column<KeyBars>[] {
  return [...new Set([plotted, ...fields])].slice(0, FIELD_COLUMNS_MAX).map((field) => ({
    header: `Latest ${field}`,
    className: field === plotted ? "num" : "num wide extra",
    before: field,
    cell: ({ latest }) => {
      // Formatting the text instead of a number keeps every digit of a large integer.
      const text = numericFields(latest).get(field) as `${number}` | undefined;
      return text === undefined ? "–" : <span title={text}>{DECIMAL.format(text)}</span>;
    },
  }));
}

// The chart of messages in and out, for the cluster or one topic.
import type { ReactNode } from "react";
import type { Schemas } from "../api/client";
import { formatRate } from "../format";
import { oneOf } from "../search";
import { Choice } from "./Controls";
import { largest, type Samples } from "./geometry";
import { Section } from "./Head";
import { type Series, SeriesKey, TimeChart } from "./TimeChart";

export type Range = Schemas["HistoryRange"];

export const RANGES: [Range, string][] = [
  ["10m", "10 min"],
  ["1h", "Hour"],
  ["3h", "3 hours"],
  ["1d", "Day"],
  ["7d", "Week"],
];

/** Without `range`, the node picks the shortest that holds its history. */
export function rangeSearch(raw: Record<string, unknown>): { range?: Range } {
  return { range: oneOf(raw, "range", RANGES.map(([range]) => range)) };
}

/** The times of the first and the last point. */
export function spanOf({ start, step_ms, points }: Schemas["TimeAxis"]): { from: number; to: number } {
  return { from: start, to: start + (points - 1) * step_ms };
}

interface History {
  axis: Schemas["TimeAxis"];
  rate_in: Samples;
  rate_out: Samples;
  rate_in_week_ago?: Samples;
  rate_out_week_ago?: Samples;
}

interface ThroughputProps {
  now: { rate_in: number | null; rate_out: number | null } | undefined;
  history: History | undefined;
  range: Range | undefined;
  onRange: (range: Range | undefined) => void;
  event?: { time: number; label: string };
  children?: ReactNode;
}

export function Throughput({ now, history, range, onRange, event, children }: ThroughputProps) {
  const series = history === undefined ? [] : seriesOf(history);
  const legend = now !== undefined && (
    <>
      <SeriesKey tone="in" />
      <b>{formatRate(now.rate_in)}</b> in <SeriesKey tone="out" />
      <b>{formatRate(now.rate_out)}</b> out to groups and processors{" "}
      {series.some(({ tone }) => tone === "past") && (
        <span className="nowrap">
          <SeriesKey tone="past" />a week ago
        </span>
      )}
    </>
  );
  const isIdle = series.every(({ values }) => largest(values) === 0);
  const choice = <Choice label="Time range" value={range ?? history?.axis.range} options={RANGES} onChange={onRange} />;
  return (
    <Section title="Messages per second" summary={legend} actions={choice}>
      {children}
      {history !== undefined && (
        <TimeChart label="Messages per second" {...spanOf(history.axis)} series={series} event={event} height={isIdle ? "3rem" : undefined} />
      )}
    </Section>
  );
}

function seriesOf(history: History): Series[] {
  const series: Series[] = [
    { name: "in a week ago", tone: "past", values: history.rate_in_week_ago ?? [] },
    { name: "out a week ago", tone: "past", values: history.rate_out_week_ago ?? [], isBelow: true },
    { name: "in", tone: "in", values: history.rate_in },
    { name: "out", tone: "out", values: history.rate_out, isBelow: true },
  ];
  return series.filter(({ values }) => values.some((value) => value !== null));
}

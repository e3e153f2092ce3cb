// A chart of values over time. Its right end is now. It is SVG, so the theme's colors apply without a redraw.
import { type CSSProperties, type PointerEvent, useState } from "react";
import { formatBytes, formatRate } from "../format";
import { formatClock, largest, paths, percent, type Samples, timeTicks, valueTicks } from "./geometry";
import { useZone } from "./zone";

export interface Series {
  name: string;
  /** The first value is at `from`, the last at `to`. */
  values: Samples;
  tone: "in" | "out" | "late" | "past";
  /** Drawn downwards from zero. */
  isBelow?: boolean;
}

interface TimeChartProps {
  label: string;
  from: number;
  to: number;
  series: Series[];
  isBytes?: boolean;
  format?: (value: number) => string;
  height?: string;
  event?: { time: number; label: string };
}

/** Space above the highest value. */
const HEADROOM = 1.05;

export function TimeChart(properties: TimeChartProps) {
  const { label, from, to, series, isBytes = false, format = isBytes ? formatBytes : formatRate, height, event } = properties;
  const [zone] = useZone();
  const [pointer, setPointer] = useState<number | null>(null);
  const extent = (side: boolean) => HEADROOM * largest(series.flatMap(({ values, isBelow = false }) => (isBelow === side ? values : [])));
  const [min, max] = [-extent(true), Math.max(HEADROOM, extent(false))];
  const yOf = (value: number) => (max - value) / (max - min);
  const ticks = valueTicks(min, max, isBytes).map((value) => ({ y: yOf(value), text: format(Math.abs(value)) }));
  const style = { "--high": height, "--axis": `${largest(ticks.map(({ text }) => text.length)) * 0.8 + 1.5}ch` };
  const peaks = series.map(({ name, values }) => `${name}: at most ${format(largest(values))}`);
  const follow = ({ clientX, currentTarget }: PointerEvent) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    setPointer(Math.min(1, Math.max(0, (clientX - left) / width)));
  };
  const readout = (share: number) => {
    const texts = series.flatMap(({ name, values, tone }) => {
      const value = values[Math.round(share * (values.length - 1))] ?? null;
      return value === null || tone === "past" ? [] : `${format(value)} ${name}`;
    });
    return `${formatClock(from + share * (to - from), zone, to)}: ${texts.join(", ") || "no data"}`;
  };
  return (
    <div className="chart" style={style as CSSProperties} role="img" aria-label={[label, ...peaks].join(". ")}>
      <div className="plot" onPointerMove={follow} onPointerLeave={() => setPointer(null)}>
        <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
          <path className="grid" d={ticks.map(({ y }) => `M0 ${y}H1`).join("")} />
          <path className="zero" d={`M0 ${yOf(0)}H1`} />
          {series.map(({ name, values, tone, isBelow = false }) => {
            const { line, area } = paths(values, (value) => yOf(isBelow ? -value : value));
            return (
              <g key={name}>
                {tone !== "past" && <path className={`area ${tone}`} d={area} />}
                <path className={`line ${tone}`} d={line} />
              </g>
            );
          })}
        </svg>
        {ticks.map(({ y, text }) => (
          <span key={y} className="y" style={{ top: percent(y) }}>
            {text}
          </span>
        ))}
        {pointer !== null && <Marker share={pointer} text={readout(pointer)} />}
        {pointer === null && event !== undefined && event.time >= from && (
          <Marker share={(event.time - from) / (to - from)} text={event.label} />
        )}
      </div>
      <TimeAxis from={from} to={to} />
    </div>
  );
}

/** A vertical line. Its text is on the side that has more space. */
function Marker({ share, text }: { share: number; text: string }) {
  const isEarly = share < 0.5;
  return (
    <span className={isEarly ? "event early" : "event"} style={isEarly ? { left: percent(share) } : { right: percent(1 - share) }}>
      {text}
    </span>
  );
}

export function TimeAxis({ from, to, end = "now" }: { from: number; to: number; end?: string }) {
  const [zone] = useZone();
  return (
    <div className="x">
      {timeTicks(from, to, zone).map(({ time, label }) => {
        const share = (time - from) / (to - from);
        // A label near an end would leave the axis or cover the last label.
        if (share < 0.04 || share > 0.9) return null;
        return (
          <span key={time} className={share < 0.1 || share > 0.75 ? "wide" : undefined} style={{ left: percent(share) }}>
            {label}
          </span>
        );
      })}
      <span>{end}</span>
    </div>
  );
}

/** The color sample of a series, for a legend. */
export function SeriesKey({ tone }: { tone: Series["tone"] }) {
  return <span className={`key ${tone}`} />;
}

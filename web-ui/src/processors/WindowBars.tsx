// The windows of one key as bars. The Results tab has the same data as text.
import { formatCount } from "../format";
import { percent, valueTicks } from "../parts/geometry";
import type { KeyBars, OpenTest } from "./bars";
import { plottedValue } from "./fields";

/** As a share of a slot. */
const BAR_WIDTH = 0.86;

/** What all rows have in common. */
export interface BarScale {
  field: string | undefined;
  slots: number;
  /** At most 0, and less than `max`. */
  min: number;
  max: number;
  isOpen: OpenTest;
}

export function WindowBars({
  row: { bars, latest },
  scale: { field, slots, min, max, isOpen },
  isTall,
}: {
  row: KeyBars;
  scale: BarScale;
  isTall: boolean;
}) {
  const yOf = (value: number) => (max - value) / (max - min);
  const ticks = isTall ? valueTicks(min, max, false) : [0];
  const shapes = { open: "", done: "" };
  for (const { result, age } of bars) {
    const value = plottedValue(result, field);
    if (value !== null)
      shapes[isOpen(result, latest) ? "open" : "done"] += `M${slots - 1 - age} ${yOf(0)}V${yOf(value)}h${BAR_WIDTH}V${yOf(0)}z`;
  }
  return (
    <span className={isTall ? "bars big" : "bars"} aria-hidden="true">
      <svg viewBox={`0 0 ${slots} 1`} preserveAspectRatio="none">
        <path className="grid" d={ticks.map((tick) => `M0 ${yOf(tick)}H${slots}`).join("")} />
        <path className="done" d={shapes.done} />
        <path className="open" d={shapes.open} />
      </svg>
      {isTall &&
        ticks.map((tick) => (
          <span key={tick} className="y" style={{ top: percent(yOf(tick)) }}>
            {formatCount(tick)}
          </span>
        ))}
    </span>
  );
}

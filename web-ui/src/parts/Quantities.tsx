// Small graphics of a number. The number stands beside each, so screen readers skip them. Shares run from 0 to 1.
import type { CSSProperties } from "react";
import { largest, paths, percent, type Samples } from "./geometry";

export function Level({ share, isHigh = false }: { share: number; isHigh?: boolean }) {
  return <span className={isHigh ? "level warn" : "level"} style={{ "--full": percent(share) } as CSSProperties} />;
}

export function Share({ share }: { share: number }) {
  return (
    <span className="of">
      <span className="share" style={{ "--part": percent(share) } as CSSProperties} />
    </span>
  );
}

/** A consumer's position, where 1 is the end of the log. `to` is the position after a reset. */
export function Rail({ at, to }: { at: number; to?: number }) {
  const style = { "--at": percent(at), "--to": percent(to ?? at) } as CSSProperties;
  return (
    <span className={to === undefined ? "rail" : "rail move"} style={style}>
      {to !== undefined && <i />}
    </span>
  );
}

/** A series on its own scale, from zero. */
export function Spark({ values, isLate = false }: { values: Samples; isLate?: boolean }) {
  const max = largest(values);
  const { line, area } = paths(values, (value) => 0.95 - (0.9 * value) / (max || 1));
  const tone = isLate ? "late" : "";
  return (
    <svg className={`spark ${max === 0 ? "none" : tone}`} viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
      <path className="area" d={area} />
      <path className="line" d={line} />
    </svg>
  );
}

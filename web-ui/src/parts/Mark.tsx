// Marks for abnormal states. Each stands beside text that says the same, so screen readers skip them.
import type { ReactNode } from "react";

/** Failed, at risk, recovering without help, or paused. */
export type Tone = "bad" | "warn" | "mend" | "off";

const SHAPES: Record<Tone, { area?: string; line: string }> = {
  bad: { area: "M5.2 1.5h5.6l3.7 3.7v5.6l-3.7 3.7H5.2l-3.7-3.7V5.2z", line: "m5.7 5.7 4.6 4.6M10.3 5.7l-4.6 4.6" },
  warn: { area: "M8 1.8 15 14H1z", line: "M8 6.2v3.6M8 11.9v.1" },
  mend: { line: "M13.5 8a5.5 5.5 0 1 1-1.7-4M12 1.3V4.2H9.1" },
  off: { line: "M5.5 3.5v9M10.5 3.5v9" },
};

export function Mark({ tone }: { tone: Tone }) {
  const { area, line } = SHAPES[tone];
  return (
    <svg className={`mark ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      {area !== undefined && <path d={area} />}
      <path className={area === undefined ? "line" : "cut"} d={line} />
    </svg>
  );
}

export function Marked({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <span className={tone}>
      <Mark tone={tone} /> {children}
    </span>
  );
}

// Finds the lines of a pipeline's text that rejected the records of a preview.
import type { TextMark } from "../editor/marks";

interface RejectingStep {
  line: number;
  rejected: { reason: string }[];
}

/** The first reason for each line. A reason from code names its line, and any other belongs to the step's. */
export function rejectionMarks(step: RejectingStep): TextMark[] {
  const marks = new Map<number, TextMark>();

  for (const { reason } of step.rejected) {
    const line = Number(/^line (\d+): /.exec(reason)?.[1] ?? step.line);
    if (!marks.has(line)) marks.set(line, { line, message: reason });
  }
  return [...marks.values()];
}

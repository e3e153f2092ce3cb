// Finds the lines of a pipeline's text that rejected the records of a preview.
import type { TextMark } from "../editor/marks";
import { formatQuantity } from "../format";

/** A frame that also has a column counts the lines of a module or of a string, and not those of the text. */
const FRAME = /^ +at .*\bscript:(\d+)\)?$/m;

interface RejectingStep {
  line: number;
  rejected: { reason: string }[];
}

/** The first reason for each line. A reason from code names its line, and any other belongs to the step's. */
export function rejectionMarks(step: RejectingStep): TextMark[] {
  const marks = new Map<number, TextMark>();

  for (const { reason } of step.rejected) {
    const line = Number(FRAME.exec(reason)?.[1] ?? step.line);
    if (!marks.has(line)) marks.set(line, { line, message: reason });
  }
  return [...marks.values()];
}

/** Such as "2 records and 1 window". A step rejects a window if it fails on that window's result. */
export function countRejected(rejected: { record: { window: unknown } }[]): string {
  const windows = rejected.filter(({ record }) => record.window).length;
  const records = rejected.length - windows;

  const counts = [records > 0 && formatQuantity(records, "record"), windows > 0 && formatQuantity(windows, "window")];
  return counts.filter(Boolean).join(" and ");
}

// Imports an NDJSON file of any size. It is sent in batches, one at a time, so the order is kept and progress is exact.
import { ProblemError } from "../api/problem";
import type { LinesReport } from "../api/produce";
import { jsonError, members } from "../json/text";

export const BATCH_LINES_MAX = 1000;
const BATCH_CHARS_MAX = 1024 * 1024;
const LINE_CHARS_MAX = 32 * 1024 * 1024;
const LISTED_FAILURES_MAX = 10;

export interface ImportProgress {
  written: number;
  failed: number;
  /** The first failures. */
  failures: { line: number; reason: string }[];
  /** The last line that was sent. */
  sentLine: number;
  /** The last line whose outcome is known. */
  settledLine: number;
}

interface ImportOptions {
  /** Members to remove from each record, so that the server chooses them. */
  omitted: string[];
  send: (lines: string[]) => Promise<LinesReport>;
  onProgress: (progress: ImportProgress) => void;
  /** Stops before the next batch. Aborting a request would leave its outcome unknown. */
  signal: AbortSignal;
}

interface Line {
  number: number;
  text: string;
}

export async function importFile(file: Blob, { omitted, send, onProgress, signal }: ImportOptions): Promise<"done" | "stopped"> {
  let progress: ImportProgress = { written: 0, failed: 0, failures: [], sentLine: 0, settledLine: 0 };
  onProgress(progress);
  for await (const batch of batches(file)) {
    if (signal.aborted) return "stopped";
    const sentLine = batch.at(-1)?.number ?? 0;
    onProgress({ ...progress, sentLine });
    const report = await send(batch.map(({ text }) => withoutMembers(text, omitted)));
    const failures = report.failures.map(({ index, error }) => ({ line: batch[index]?.number ?? 0, reason: error.detail }));
    progress = {
      written: progress.written + report.written,
      failed: progress.failed + failures.length,
      failures: progress.failures.concat(failures).slice(0, LISTED_FAILURES_MAX),
      sentLine,
      settledLine: report.error === undefined ? sentLine : progress.settledLine,
    };
    onProgress(progress);
    if (report.error !== undefined) throw new ProblemError(report.error);
  }
  return "done";
}

/** An invalid line is left as it is, and the server reports it. */
function withoutMembers(line: string, omitted: string[]): string {
  if (omitted.length === 0 || !line.trimStart().startsWith("{") || jsonError(line) !== null) return line;
  const kept = [...members(line)].filter(([name]) => !omitted.includes(name));
  return `{${kept.map(([name, value]) => `${JSON.stringify(name)}:${value}`).join(",")}}`;
}

async function* batches(file: Blob): AsyncGenerator<Line[]> {
  let batch: Line[] = [];
  let chars = 0;
  let number = 0;
  for await (const text of lines(file)) {
    number += 1;
    if (text.trim() === "") continue;
    batch.push({ number, text });
    chars += text.length;
    if (batch.length === BATCH_LINES_MAX || chars >= BATCH_CHARS_MAX) {
      yield batch;
      batch = [];
      chars = 0;
    }
  }
  if (batch.length > 0) yield batch;
}

async function* lines(file: Blob): AsyncGenerator<string> {
  const reader = file
    .stream()
    .pipeThrough(new TextDecoderStream("utf-8", { fatal: true }))
    .getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read().catch((cause: unknown) => {
      throw new Error("the file cannot be read as UTF-8 text", { cause });
    });
    if (done) break;
    const complete = (rest + value).split("\n");
    rest = complete.pop() ?? "";
    yield* complete;
    if (rest.length > LINE_CHARS_MAX) throw new Error("a line is too long: the file must have one message per line");
  }
  yield rest;
}

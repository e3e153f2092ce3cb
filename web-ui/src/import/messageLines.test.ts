import { describe, expect, it } from "vitest";
import { problemOf } from "../api/problem";
import type { LinesReport } from "../api/produce";
import { BATCH_LINES_MAX, importFile, type ImportProgress } from "./messageLines";

const THREE_BATCHES = '{"value":1}\n'.repeat(3 * BATCH_LINES_MAX);

async function run(content: BlobPart, answer: (batch: number, stop: () => void) => Partial<LinesReport> | void = () => {}) {
  const sent: string[][] = [];
  const reports: ImportProgress[] = [];
  const running = new AbortController();
  const outcome = await importFile(new Blob([content]), {
    omitted: ["partition"],
    send: async (lines) => ({ written: lines.length, failures: [], ...answer(sent.push(lines), () => running.abort()) }),
    onProgress: (progress) => reports.push(progress),
    signal: running.signal,
  }).catch((error: Error) => error.message);
  return { outcome, sent, ...reports.at(-1) };
}

describe("an import", () => {
  it("removes members without touching the rest, and reports the file's line numbers", async () => {
    const failures = [{ index: 1, error: problemOf(400, null).problem }];
    expect(await run('\uFEFF{"partition":7,"value":{ "n": 0.10 }}\r\n\n{broken', () => ({ failures }))).toMatchObject({
      sent: [['{"value":{ "n": 0.10 }}', "{broken"]],
      failures: [{ line: 3 }],
    });
  });

  it("stops between batches", async () => {
    expect(await run(THREE_BATCHES, (_, stop) => stop())).toMatchObject({ outcome: "stopped", written: BATCH_LINES_MAX });
  });

  it("knows which lines are in doubt when a request fails", async () => {
    const result = await run(THREE_BATCHES, (batch) => {
      if (batch === 2) throw new Error("connection lost");
    });
    expect(result).toMatchObject({ outcome: "connection lost", settledLine: BATCH_LINES_MAX, sentLine: 2 * BATCH_LINES_MAX });
  });

  it("does not replace bytes that are not UTF-8", async () => {
    expect(await run(new Uint8Array([0x22, 0xe4, 0x22]))).toMatchObject({
      outcome: "the file cannot be read as UTF-8 text",
      sent: [],
    });
  });
});

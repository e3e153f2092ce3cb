import { describe, expect, it, vi } from "vitest";
import type { SearchStep } from "../api/search";
import { jsonRow } from "./fixtures";
import { NO_PROGRESS, PAGE_CHARS_MAX, type PageSource, Scan } from "./scan";

function step(next: string | null, ...offsets: number[]): SearchStep {
  return { rows: offsets.map((offset) => jsonRow("1", offset)), next, progress: { ...NO_PROGRESS, records: 10 } };
}

function source(...answers: (SearchStep | Error)[]) {
  const read = vi.fn<PageSource["read"]>(async () => {
    const answer = answers.shift() ?? new Error("one request too many");
    if (answer instanceof Error) throw answer;
    return answer;
  });
  return { size: 3, isReversed: false, read };
}

function summary(scan: Scan) {
  const { phase, rows, progress } = scan.snapshot();
  return [phase, rows.map(({ offset }) => offset), progress.records];
}

describe("a scan", () => {
  it("passes empty steps and asks only for what the page lacks", async () => {
    const [scan, page] = [new Scan(), source(step("a", 1), step("b"), step("c", 2, 3))];
    await scan.start(page);
    expect(summary(scan)).toEqual(["done", [1, 2, 3], 30]);
    expect(page.read.mock.calls.map(([cursor, limit]) => `${cursor} ${limit}`)).toEqual(["null 3", "a 2", "b 2"]);
  });

  it("fills a reversed page from its end", async () => {
    const scan = new Scan();
    await scan.start({ ...source(step("a", 1, 2), step(null, 3)), isReversed: true });
    expect(summary(scan)).toEqual(["done", [3, 2, 1], 20]);
  });

  it("keeps its matches after a failure and continues at the same cursor", async () => {
    const [scan, page] = [new Scan(), source(step("a", 1), new Error("down"), step(null, 2))];
    await scan.start(page);
    expect(summary(scan)).toEqual(["failed", [1], 10]);
    await scan.resume();
    expect(summary(scan)).toEqual(["done", [1, 2], 20]);
    expect(page.read.mock.lastCall?.[0]).toBe("a");
  });

  it("ignores a response that arrives after it was stopped", async () => {
    const scan = new Scan();
    const running = scan.start(source(step(null, 1)));
    scan.stop();
    await running;
    expect(summary(scan)).toEqual(["stopped", [], 0]);
  });

  it("ends a page of large messages early", async () => {
    const scan = new Scan();
    await scan.start(source({ ...step("a"), rows: [jsonRow("1".repeat(PAGE_CHARS_MAX))] }));
    expect(summary(scan)).toEqual(["done", [0], 10]);
  });
});

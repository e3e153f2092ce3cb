// Fills one page of messages. The server scans for a short time per request and keeps no state, so a search is a loop
// of requests that can stop and continue at any cursor.
import type { RecordRow } from "../api/records";
import type { Progress, SearchStep } from "../api/search";

/** A page of large messages ends early, at about this many characters. */
export const PAGE_CHARS_MAX = 32 * 1024 * 1024;

export const NO_PROGRESS: Progress = {
  records: 0,
  bytes: 0,
  elapsedMs: 0,
  filterErrors: 0,
  firstFilterError: null,
  offsetsRemaining: 0,
  reached: null,
  heldBack: [],
};

export interface PageSource {
  size: number;
  /** The page is read from its last row to its first. */
  isReversed: boolean;
  /** The cursor is null for the first step. */
  read: (cursor: string | null, limit: number, signal: AbortSignal) => Promise<SearchStep>;
}

export interface ScanView extends SearchStep {
  /** `loading` lasts until the first response, and still has the rows of the page before. */
  phase: "loading" | "searching" | "stopped" | "done" | "failed";
  error?: unknown;
}

const NOTHING: SearchStep = { rows: [], next: null, progress: NO_PROGRESS };

export class Scan {
  private source: PageSource | null = null;
  private found = NOTHING;
  private view: ScanView = { ...NOTHING, phase: "loading" };
  private running = new AbortController();
  private readonly listeners = new Set<() => void>();

  start(source: PageSource): Promise<void> {
    this.source = source;
    this.found = NOTHING;
    this.publish({ ...this.view, phase: "loading", error: undefined });
    return this.run(source);
  }

  /** Continues after `stop` or a failure. */
  resume = async (): Promise<void> => {
    if (this.source === null) return;
    this.publish({ ...this.found, phase: "searching" });
    await this.run(this.source);
  };

  stop = (): void => {
    this.cancel();
    this.publish({ ...this.found, phase: "stopped" });
  };

  /** Ends the requests and leaves the view as it is. */
  cancel = (): void => this.running.abort();

  subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };

  snapshot = (): ScanView => this.view;

  private async run({ size, isReversed, read }: PageSource): Promise<void> {
    this.cancel();
    this.running = new AbortController();
    const { signal } = this.running;
    try {
      for (let isDone = false; !isDone;) {
        const before = this.found;
        const step = await read(before.next, size - before.rows.length, signal);
        signal.throwIfAborted();
        const rows = isReversed ? [...step.rows.toReversed(), ...before.rows] : [...before.rows, ...step.rows];
        this.found = { rows, next: step.next, progress: addProgress(before.progress, step.progress) };
        isDone = step.next === null || rows.length >= size || charCount(rows) >= PAGE_CHARS_MAX;
        this.publish({ ...this.found, phase: isDone ? "done" : "searching" });
      }
    } catch (error) {
      if (!signal.aborted) this.publish({ ...this.found, phase: "failed", error });
    }
  }

  private publish(view: ScanView): void {
    this.view = view;
    for (const listener of this.listeners) listener();
  }
}

function charCount(rows: RecordRow[]): number {
  return rows.reduce((sum, { key, value }) => sum + key.text.length + value.text.length, 0);
}

function addProgress(before: Progress, step: Progress): Progress {
  return {
    records: before.records + step.records,
    bytes: before.bytes + step.bytes,
    elapsedMs: before.elapsedMs + step.elapsedMs,
    filterErrors: before.filterErrors + step.filterErrors,
    firstFilterError: before.firstFilterError ?? step.firstFilterError,
    offsetsRemaining: step.offsetsRemaining,
    reached: step.reached ?? before.reached,
    // A search from the end reports them only in its first step.
    heldBack: [...new Set([...before.heldBack, ...step.heldBack])],
  };
}

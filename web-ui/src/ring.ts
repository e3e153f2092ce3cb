// A bounded ring of a stream's newest rows. It lives outside React and notifies subscribers at most once per frame.
//
// While it is paused, the view is frozen. New rows are still stored and counted.

export const RING_ROWS_MAX = 2000;
/** Of large rows, fewer are kept. */
export const RING_CHARS_MAX = 32 * 1024 * 1024;
const RATE_SECONDS = 5;

export interface RingView<Row> {
  /** Newest first. */
  rows: Row[];
  isPaused: boolean;
  /** Rows received while paused. */
  waiting: number;
  /** Rows received since the stream started. */
  total: number;
}

export class Ring<Row> {
  /** Oldest first. */
  private entries: { row: Row; chars: number }[] = [];
  private chars = 0;
  private waiting = 0;
  private total = 0;
  private view: RingView<Row> = { rows: [], isPaused: false, waiting: 0, total: 0 };
  private listeners = new Set<() => void>();
  private isDirty = false;
  /** Row counts by second of arrival. */
  private seconds = new Map<number, number>();
  private readonly schedule: (change: () => void) => void;

  constructor(schedule: (change: () => void) => void = (change) => requestAnimationFrame(change)) {
    this.schedule = schedule;
  }

  push(row: Row, now: number, chars = 0): void {
    this.entries.push({ row, chars });
    this.chars += chars;
    while (this.entries.length > RING_ROWS_MAX || (this.chars > RING_CHARS_MAX && this.entries.length > 1)) {
      this.chars -= this.entries.shift()?.chars ?? 0;
    }
    this.total += 1;
    if (this.view.isPaused) this.waiting += 1;
    const second = Math.trunc(now / 1000);
    this.seconds.set(second, (this.seconds.get(second) ?? 0) + 1);
    if (this.seconds.size > RATE_SECONDS * 2) this.forget(second);
    this.changed();
  }

  /** Rows per second, averaged over the last complete seconds. */
  rate(now: number): number {
    const current = Math.trunc(now / 1000);
    let count = 0;
    for (let second = current - RATE_SECONDS; second < current; second += 1) count += this.seconds.get(second) ?? 0;
    return count / RATE_SECONDS;
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.view.isPaused) return;
    // Pausing keeps the rows that are on the screen. Those not yet published count as waiting.
    this.waiting = isPaused ? this.total - this.view.total : 0;
    this.publish(isPaused);
  }

  subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };

  snapshot = (): RingView<Row> => this.view;

  private forget(current: number): void {
    for (const second of this.seconds.keys()) {
      if (second < current - RATE_SECONDS) this.seconds.delete(second);
    }
  }

  private changed(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.schedule(() => {
      this.isDirty = false;
      this.publish(this.view.isPaused);
    });
  }

  private publish(isPaused: boolean): void {
    const rows = isPaused ? this.view.rows : this.entries.map(({ row }) => row).reverse();
    this.view = { rows, isPaused, waiting: this.waiting, total: this.total };
    for (const listener of this.listeners) listener();
  }
}

// Collects the latest result of each window or key from a processor's output topic.
//
// The record's key is the result's key, and its headers hold the window. The last record of a key and window wins. A
// result without a window takes its timestamp as start and end. Each view lists its changes from the one before, so that a
// live page never sorts all windows again.
import { type OffsetRange, unreadRanges } from "../api/cursor";
import type { RecordRow } from "../api/records";
import { compareMillis, type Millis, parseMillis } from "../time";
import { hasWindows, type Shape } from "./kinds";
import type { ResultsSearch, Sort } from "./search";
import { applyChanges, type Changes, type Compare } from "./sorted";

const SHOW_EVERY_MS = 250;
/** This many changed windows are shown without waiting, because a hidden tab's timers can be a minute late. */
const PENDING_MAX = 50_000;

export interface WindowResult {
  id: string;
  key: string;
  start: Millis;
  end: Millis;
  kind: string;
  /** Whether the window may have had records before the processor started. */
  isPartial?: boolean;
  /** JSON or plain text; null for a null result. */
  value: string | null;
  /** The number of results received for this window. */
  updates: number;
  /** A sequence number in order of arrival. */
  arrival: number;
}

export interface ResultsView extends Changes<WindowResult> {
  /** Increases by one with each view. */
  version: number;
  /** Sorted by window, then by key. */
  results: WindowResult[];
  /** Records without window headers. */
  others: number;
  /** Windows dropped because of `windowsMax`. */
  droppedWindows: number;
  records: number;
  isCaughtUp: boolean;
  /** Results with a greater `arrival` came after the page caught up. */
  caughtUpAt: number;
}

const EMPTY: ResultsView = {
  version: 0,
  results: [],
  added: [],
  removed: [],
  others: 0,
  droppedWindows: 0,
  records: 0,
  isCaughtUp: false,
  caughtUpAt: Number.POSITIVE_INFINITY,
};

const header = (row: RecordRow, wanted: string) => row.headers.find(({ name }) => name === wanted)?.value;

export class Results {
  /** The results in the view, and those received since, by id. */
  private readonly shown = new Map<string, WindowResult>();
  private readonly pending = new Map<string, WindowResult>();
  private others = 0;
  private records = 0;
  private view = EMPTY;
  private isDirty = false;
  private caughtUpAt = Number.POSITIVE_INFINITY;
  private readonly listeners = new Set<() => void>();
  /** The end offsets of the partitions that have not caught up yet. */
  private readonly open: Map<number, number>;
  private readonly windowsMax: number;
  private readonly shape: Shape;
  private readonly schedule: (show: () => void) => void;

  /** The view is caught up once `ranges` are read. Above `windowsMax` windows, the oldest are dropped and counted. */
  constructor(
    ranges: OffsetRange[],
    windowsMax: number,
    schedule: (show: () => void) => void = (show) => setTimeout(show, SHOW_EVERY_MS),
    shape: Shape = "windows",
  ) {
    this.open = new Map(ranges.filter(({ start, end }) => end > start).map(({ partition, end }) => [partition, end]));
    this.windowsMax = windowsMax;
    this.schedule = schedule;
    this.shape = shape;
    if (this.open.size === 0) this.caughtUp();
  }

  take(row: RecordRow): void {
    this.records += 1;
    const bound = (name: string) => (hasWindows(this.shape) ? parseMillis(header(row, name)) : row.timestamp);
    const [start, end] = [bound("window.start"), bound("window.end")];
    if (start === null || end === null) this.others += 1;
    else this.put(row, start, end);
    const wanted = this.open.get(row.partition);
    if (wanted !== undefined && row.offset + 1 >= wanted) {
      this.open.delete(row.partition);
      if (this.open.size === 0) this.caughtUp();
    }
    if (this.pending.size >= PENDING_MAX) this.show();
    else this.changed();
  }

  /** Takes a cursor before which all records were received. It passes transaction markers, which `take` never sees. */
  reach(cursor: string): void {
    if (this.open.size === 0) return;
    const ranges = Array.from(this.open, ([partition, end]) => ({ partition, start: 0, end }));
    this.open.clear();
    for (const { partition, end } of unreadRanges(ranges, cursor)) this.open.set(partition, end);
    if (this.open.size === 0) this.caughtUp();
  }

  /** Marks an idle stream as caught up. The last offsets of a partition may hold no records. */
  idle(): void {
    if (this.open.size === 0) return;
    this.open.clear();
    this.caughtUp();
  }

  subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };

  snapshot = (): ResultsView => this.view;

  private put(row: RecordRow, start: Millis, end: Millis): void {
    const scope = hasWindows(this.shape) ? `${start} ${end}` : "";
    const id = this.shape === "records" ? `${row.partition} ${row.offset}` : `${scope} ${row.key.kind} ${row.key.text}`;
    const before = this.pending.get(id) ?? this.shown.get(id);
    this.pending.set(id, {
      id,
      key: row.key.text,
      start,
      end,
      kind: header(row, "window.kind") ?? "",
      isPartial: header(row, "window.partial") === "true",
      value: row.value.kind === "null" ? null : row.value.text,
      updates: (before?.updates ?? 0) + 1,
      arrival: this.records,
    });
  }

  private isTombstone({ value, kind }: WindowResult): boolean {
    return value === null && (this.shape === "keys" || this.shape === "window-rows" || (this.shape === "sessions" && kind === "update"));
  }

  private caughtUp(): void {
    this.caughtUpAt = this.records;
    this.changed();
  }

  private changed(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.schedule(() => {
      this.isDirty = false;
      this.show();
    });
  }

  private show(): void {
    const received = [...this.pending.values()];
    const removed = received.flatMap(({ id }) => this.shown.get(id) ?? []);
    for (const result of received) {
      if (this.isTombstone(result)) {
        this.shown.delete(result.id);
        this.pending.delete(result.id);
      } else this.shown.set(result.id, result);
    }
    const results = applyChanges(this.view.results, { added: [...this.pending.values()], removed }, byWindow);
    const dropped = results.splice(0, Math.max(0, results.length - this.windowsMax));
    for (const result of dropped) {
      this.shown.delete(result.id);
      // A result that is dropped as it arrives was never in a view.
      if (!this.pending.delete(result.id)) removed.push(result);
    }
    this.view = {
      version: this.view.version + 1,
      results,
      added: [...this.pending.values()],
      removed,
      others: this.others,
      droppedWindows: this.view.droppedWindows + dropped.length,
      records: this.records,
      isCaughtUp: this.open.size === 0,
      caughtUpAt: this.caughtUpAt,
    };
    this.pending.clear();
    for (const listener of this.listeners) listener();
  }
}

const compareText = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);
const byWindow: Compare<WindowResult> = (a, b) =>
  compareMillis(a.start, b.start) || compareMillis(a.end, b.end) || compareText(a.key, b.key) || compareText(a.id, b.id);

const ORDERS: Record<Sort, Compare<WindowResult>> = {
  window: byWindow,
  key: (a, b) => compareText(a.key, b.key) || byWindow(a, b),
  value: (a, b) => compareText(a.value ?? "", b.value ?? "") || byWindow(a, b),
  kind: (a, b) => compareText(a.kind, b.kind) || byWindow(a, b),
  updates: (a, b) => a.updates - b.updates || byWindow(a, b),
  // Partitions are read in turns, so the order of arrival says little about time.
  recent: (a, b) => compareMillis(b.end, a.end) || b.arrival - a.arrival,
};

/** Filters and sorts a view. It remembers its last answer, and for the next view applies only the changes. */
export type Selector = (view: ResultsView) => WindowResult[];

function selector(matches: (result: WindowResult) => boolean, compare: Compare<WindowResult>): Selector {
  let { version, results } = EMPTY;
  return (view) => {
    if (view.version === version + 1) {
      results = applyChanges(results, { added: view.added.filter(matches), removed: view.removed.filter(matches) }, compare);
    } else if (view.version !== version) {
      results = view.results.filter(matches).sort(compare);
    }
    version = view.version;
    return results;
  };
}

/** Applies the URL's filter and sort order. */
export function searchSelector({ filter = "", sort = "recent", descending }: ResultsSearch): Selector {
  const wanted = filter.toLowerCase();
  const order = ORDERS[sort];
  return selector(({ key }) => key.toLowerCase().includes(wanted), descending === "yes" ? (a, b) => order(b, a) : order);
}

/** The windows of one key, the oldest first. */
export function keySelector(wanted: string): Selector {
  return selector(({ key }) => key === wanted, byWindow);
}

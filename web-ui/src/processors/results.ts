// Collects the latest result of each window from a processor's output topic.
//
// The record's key is the result's key, and its headers hold the window. The last record of a key and window wins.
import type { RecordRow } from "../api/records";
import { countOf, oneOf, textOf, type ZoneSearch, zoneOf } from "../search";
import { compareMillis, type Millis, parseMillis } from "../time";

/** Above this number of windows, the oldest are dropped and counted. */
export const WINDOWS_MAX = 400_000;
export const ROWS_PER_PAGE = 100;
/** The delay between view updates: at least this long, and at least this multiple of the last update's duration. */
const SHOW_EVERY_MS = 250;
const SHOW_PAUSE_FACTOR = 4;

export const SORTS = ["window", "key", "value", "kind", "updates", "recent"] as const;
export type Sort = (typeof SORTS)[number];

export interface ResultsSearch extends ZoneSearch {
  /** `recent` if absent, so that changing results are on the first page. */
  sort?: Sort;
  descending?: "yes";
  /** Starts at 1. */
  page?: number;
  /** Only keys that contain this text. */
  filter?: string;
  /** The key and field to plot. */
  chart?: string;
  field?: string;
}

export function resultsSearch(raw: Record<string, unknown>): ResultsSearch {
  return {
    ...zoneOf(raw),
    sort: oneOf(raw, "sort", SORTS),
    descending: raw.descending === "yes" ? "yes" : undefined,
    page: countOf(raw, "page") || undefined,
    filter: textOf(raw, "filter"),
    chart: typeof raw.chart === "string" ? raw.chart : undefined,
    field: textOf(raw, "field"),
  };
}

export interface WindowResult {
  id: string;
  key: string;
  start: Millis;
  end: Millis;
  kind: string;
  /** JSON or plain text; null for a null result. */
  value: string | null;
  /** The number of results received for this window. */
  updates: number;
  /** A sequence number in order of arrival. */
  arrival: number;
}

export interface ResultsView {
  results: WindowResult[];
  /** Records without window headers. */
  others: number;
  /** Windows dropped because of `WINDOWS_MAX`. */
  droppedWindows: number;
  records: number;
  isCaughtUp: boolean;
  /** Results with a greater `arrival` came after the page caught up, and are highlighted. */
  caughtUpAt: number;
}

const EMPTY: ResultsView = {
  results: [],
  others: 0,
  droppedWindows: 0,
  records: 0,
  isCaughtUp: false,
  caughtUpAt: Number.POSITIVE_INFINITY,
};

function headerTime(row: RecordRow, name: string): Millis | null {
  return parseMillis(row.headers.find((header) => header.name === name)?.value);
}

export class Results {
  private windows = new Map<string, WindowResult>();
  private others = 0;
  private dropped = 0;
  private arrivals = 0;
  private records = 0;
  private view = EMPTY;
  private isDirty = false;
  private caughtUpAt = Number.POSITIVE_INFINITY;
  private readonly listeners = new Set<() => void>();
  /** The end offsets of the partitions that have not caught up yet. */
  private readonly open: Map<number, number>;
  private readonly schedule: (show: () => void, milliseconds: number) => void;
  private showTook = 0;

  /** `ends` holds the offsets of each partition when reading starts. */
  constructor(
    ends: { partition: number; start: number; end: number }[],
    schedule: (show: () => void, milliseconds: number) => void = (show, milliseconds) => setTimeout(show, milliseconds),
  ) {
    this.open = new Map(ends.filter(({ start, end }) => end > start).map(({ partition, end }) => [partition, end]));
    this.schedule = schedule;
    if (this.open.size === 0) this.caughtUp();
  }

  take(row: RecordRow): void {
    this.records += 1;
    const start = headerTime(row, "window.start");
    const end = headerTime(row, "window.end");
    if (start === null || end === null) this.others += 1;
    else this.put(row, start, end);
    const wanted = this.open.get(row.partition);
    if (wanted !== undefined && row.offset + 1 >= wanted) {
      this.open.delete(row.partition);
      if (this.open.size === 0) this.caughtUp();
    }
    this.changed();
  }

  /** Marks an idle stream as caught up. The last offsets of a partition may hold no records. */
  idle(): void {
    if (this.open.size === 0) return;
    this.open.clear();
    this.caughtUp();
    this.changed();
  }

  subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };

  snapshot = (): ResultsView => this.view;

  private put(row: RecordRow, start: Millis, end: Millis): void {
    this.arrivals += 1;
    const id = `${start} ${end} ${row.key.kind} ${row.key.text}`;
    const before = this.windows.get(id);
    this.windows.set(id, {
      id,
      key: row.key.text,
      start,
      end,
      kind: row.headers.find((header) => header.name === "window.kind")?.value ?? "",
      value: row.value.kind === "null" ? null : row.value.text,
      updates: (before?.updates ?? 0) + 1,
      arrival: this.arrivals,
    });
    if (this.windows.size > WINDOWS_MAX) this.dropOldest();
  }

  /** Drops a tenth at a time, to avoid sorting for every new window. */
  private dropOldest(): void {
    const byStart = [...this.windows.values()].sort((a, b) => compareMillis(a.start, b.start));
    const count = Math.trunc(WINDOWS_MAX / 10);
    for (const { id } of byStart.slice(0, count)) this.windows.delete(id);
    this.dropped += count;
  }

  private caughtUp(): void {
    this.caughtUpAt = this.arrivals;
    this.changed();
  }

  private changed(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.schedule(() => this.show(), Math.max(SHOW_EVERY_MS, this.showTook * SHOW_PAUSE_FACTOR));
  }

  private show(): void {
    this.isDirty = false;
    const began = performance.now();
    this.view = {
      results: [...this.windows.values()],
      others: this.others,
      droppedWindows: this.dropped,
      records: this.records,
      isCaughtUp: this.open.size === 0,
      caughtUpAt: this.caughtUpAt,
    };
    for (const listener of this.listeners) listener();
    this.showTook = performance.now() - began;
  }
}

const compareText = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);
export const byWindow = (a: WindowResult, b: WindowResult): number =>
  compareMillis(a.start, b.start) || compareMillis(a.end, b.end) || compareText(a.key, b.key);

const ORDERS: Record<Sort, (a: WindowResult, b: WindowResult) => number> = {
  window: byWindow,
  key: (a, b) => compareText(a.key, b.key) || byWindow(a, b),
  value: (a, b) => compareText(a.value ?? "", b.value ?? "") || byWindow(a, b),
  kind: (a, b) => compareText(a.kind, b.kind) || byWindow(a, b),
  updates: (a, b) => a.updates - b.updates || byWindow(a, b),
  recent: (a, b) => b.arrival - a.arrival,
};

/** Applies the URL's filter and sort order. */
export function filterAndSort(results: WindowResult[], search: ResultsSearch): WindowResult[] {
  const wanted = (search.filter ?? "").toLowerCase();
  const found = wanted === "" ? [...results] : results.filter(({ key }) => key.toLowerCase().includes(wanted));
  const order = ORDERS[search.sort ?? "recent"];
  return found.sort(search.descending === "yes" ? (a, b) => order(b, a) : order);
}

// Reduces the updates in a preview to the last one of each key and window.
import { RESHAPING } from "./flow";

interface Update {
  key: string | null;
  value: string | null;
  window: { start_ms: number | bigint; end_ms: number | bigint } | null;
}

/** Whether a record after the last of these steps replaces the earlier one of its key and window. */
export function givesUpdates(kinds: string[]): boolean {
  const table = kinds.indexOf("table");
  const isInTable = (index: number) => table >= 0 && index > table;

  const origin = kinds.findLastIndex((kind, index) => kind === "aggregate" || (kind === "join" && isInTable(index)));
  if (origin < 0) return false;

  return !kinds.some((kind, index) => index > origin && (kind === "join" || RESHAPING.has(kind)));
}

/** In the order of their first updates. Tombstones come last, because a session leaves one each time that it grows. */
export function lastUpdates<Item extends Update>(records: Item[]): Item[] {
  const latest = new Map<string, Item>();
  for (const record of records) latest.set(`${record.window?.start_ms} ${record.window?.end_ms} ${JSON.stringify(record.key)}`, record);

  return [...latest.values()].toSorted((a, b) => Number(a.value === null) - Number(b.value === null));
}

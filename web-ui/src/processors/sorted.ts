// Keeps a large array sorted while a few of its items change.

export type Compare<Item> = (a: Item, b: Item) => number;

export interface Changes<Item> {
  added: Item[];
  removed: Item[];
}

/**
 * Returns a sorted copy with the changes applied, or `sorted` itself if there are none. Unchanged items are copied without
 * being compared. `compare` must tell any two items of `sorted` apart, and every removed item must be in it.
 */
export function applyChanges<Item>(sorted: Item[], { added, removed }: Changes<Item>, compare: Compare<Item>): Item[] {
  if (added.length === 0 && removed.length === 0) return sorted;
  const gaps = Uint32Array.from(removed, (item) => lowerBound(sorted, item, compare)).sort();
  // This allocates once. The items are overwritten below.
  const merged = sorted.concat(added);
  let [read, written, gap] = [0, 0, 0];
  const copyUntil = (end: number) => {
    for (; read < end; read += 1) {
      if (gap < gaps.length && read === gaps[gap]) gap += 1;
      else merged[written++] = sorted[read] as Item;
    }
  };
  for (const item of added.toSorted(compare)) {
    copyUntil(lowerBound(sorted, item, compare));
    merged[written++] = item;
  }
  copyUntil(sorted.length);
  merged.length = written;
  return merged;
}

/** The index of the first item that does not sort before `item`. */
function lowerBound<Item>(sorted: Item[], item: Item, compare: Compare<Item>): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(sorted[middle] as Item, item) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

// The gateway's read cursor (server/gateway/src/cursor.rs). It lets one request read many partitions, each from its own
// offset. Other clients treat cursors as opaque; the UI can rely on the format because it ships inside the server.
//
// `1:4,8,5:0` means partition 1 at offset 4, partition 2 at 8 and partition 5 at 0. A leading `*` means all partitions.
// An offset can be followed by a leader epoch, as in `4@2`. The cursor can end with `~` and a mark of its topic.

/** The offsets of one partition from `start` up to, but not including, `end`. */
export interface OffsetRange {
  partition: number;
  start: number;
  end: number;
}

/** A cursor at the start of each range. */
export function cursorAt(ranges: OffsetRange[]): string {
  return ranges
    .map(({ partition, start }, index) => (ranges[index - 1]?.partition === partition - 1 ? start : `${partition}:${start}`))
    .join(",");
}

/** The next offset of each partition in the cursor. */
export function positionsOf(cursor: string): Map<number, number> {
  const positions = new Map<number, number>();
  let partition = -1;
  for (const [, named, offset] of cursor.replace(/~.*/, "").matchAll(/(?:(\d+):)?(\d+)(?:@\d+)?/g)) {
    partition = named === undefined ? partition + 1 : Number(named);
    positions.set(partition, Number(offset));
  }
  return positions;
}

/** The parts of the ranges that a reader at `cursor` has yet to read. Partitions outside the cursor are dropped. */
export function unreadRanges(ranges: OffsetRange[], cursor: string): OffsetRange[] {
  const positions = positionsOf(cursor);
  return trimRanges(ranges, (range) => positions.get(range.partition) ?? range.end);
}

/** Moves the start of each range forward to `startOf(range)`, and drops empty ranges. */
export function trimRanges(ranges: OffsetRange[], startOf: (range: OffsetRange) => number): OffsetRange[] {
  return ranges
    .map((range) => ({ partition: range.partition, start: Math.max(range.start, startOf(range)), end: range.end }))
    .filter(({ start, end }) => start < end);
}

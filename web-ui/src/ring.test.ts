import { describe, expect, it } from "vitest";
import { RING_CHARS_MAX, RING_ROWS_MAX, Ring } from "./ring";

function ring() {
  const frames: (() => void)[] = [];
  const store = new Ring<number>((change) => frames.push(change));
  const frame = () => frames.splice(0).forEach((change) => change());
  return { store, frame, frames };
}

describe("a ring", () => {
  it("keeps the newest rows, newest first", () => {
    const { store, frame } = ring();
    for (let row = 0; row < RING_ROWS_MAX + 3; row += 1) store.push(row, 0);
    frame();
    const { rows, total } = store.snapshot();
    expect(rows).toHaveLength(RING_ROWS_MAX);
    expect([rows[0], rows.at(-1), total]).toEqual([RING_ROWS_MAX + 2, 3, RING_ROWS_MAX + 3]);
  });

  it("keeps fewer rows if they are large, but always the newest", () => {
    const { store, frame } = ring();
    for (const row of [1, 2, 3]) store.push(row, 0, RING_CHARS_MAX / 2);
    frame();
    expect(store.snapshot().rows).toEqual([3, 2]);
    store.push(4, 0, RING_CHARS_MAX * 2);
    frame();
    expect(store.snapshot().rows).toEqual([4]);
  });

  it("notifies once per frame", () => {
    const { store, frame, frames } = ring();
    let notifications = 0;
    store.subscribe(() => (notifications += 1));
    store.push(1, 0);
    store.push(2, 0);
    expect(frames).toHaveLength(1);
    frame();
    expect(notifications).toBe(1);
  });

  it("freezes the view while paused and counts new rows", () => {
    const { store, frame } = ring();
    store.push(1, 0);
    frame();
    store.push(2, 0);
    store.setPaused(true);
    store.push(3, 0);
    frame();
    expect(store.snapshot()).toMatchObject({ rows: [1], waiting: 2, isPaused: true });
    store.setPaused(false);
    expect(store.snapshot()).toMatchObject({ rows: [3, 2, 1], waiting: 0, isPaused: false });
  });

  it("reports the rate over the last complete seconds", () => {
    const { store } = ring();
    for (let now = 0; now < 20_000; now += 100) store.push(now, now);
    expect(store.rate(20_000)).toBe(10);
    expect(store.rate(60_000)).toBe(0);
  });
});

// The faults of src/lib.rs that a script can have. A row's value selects one for its call. The `start` setting selects one at
// startup, and `fire` selects one while emitting results.

import { aggregator, config, count, log, now, toText } from "millstream";

const MIB = 1 << 20;
const hoard = [];

function descend(depth) {
  return depth === 0 ? 0 : descend(depth + 1) + 1;
}

const FAULTS = {
  trap(why) {
    throw new Error(`asked to: ${why}`);
  },
  loop() {
    for (;;);
  },
  calls() {
    for (;;) now();
  },
  // An interpreter needs far longer for a round.
  spin(rounds) {
    const end = Number(rounds) / 200;
    for (let round = 0; round < end; round++);
  },
  stack() {
    descend(1);
  },
  memory() {
    for (;;) FAULTS.hoard(1);
  },
  hoard(mebibytes) {
    hoard.push(new Uint8Array(Number(mebibytes) * MIB).fill(1));
  },
  flood() {
    for (let line = 0; line < 100_000; line++) console.log("x".repeat(1_000));
  },
  shout() {
    log("error", "x".repeat(4 * MIB));
  },
  // With longer values, the call would run out of time before the log is full.
  fields() {
    const fields = Array.from({ length: 100 }, (_, number) => [`field-${number}`, "x".repeat(1_000)]);
    for (let line = 0; line < 20; line++) console.warn("many fields", Object.fromEntries(fields));
  },
  series() {
    for (let number = 0; number < 10_000; number++) count(`series-${number}`);
  },
  names() {
    count("x".repeat(4 * MIB));
  },
  reason() {
    throw new Error("x".repeat(8 * MIB));
  },
  large(_, output) {
    for (;;) output.emit("key", new Uint8Array(20 * MIB));
  },
  rows(_, output) {
    for (;;) output.emit("", "");
  },
};

function act(wish = "", output = undefined) {
  const [verb, argument] = wish.split(" ");
  FAULTS[verb]?.(argument, output);
}

export default aggregator({
  name: "evil",
  parameters: {
    start: { doc: "The fault to perform at start." },
    fire: { doc: "The fault to perform at fire." },
  },

  start: () => act(config.start),
  read(row) {
    const wish = toText(row.value);
    act(wish);
    return wish;
  },
  begin: () => 0,
  fold: (total, wish) => (wish === "state" ? "x".repeat(16 * MIB) : total + 1),
  merge: (left, right) => left + right,
  fire(firing, total, output) {
    act(config.fire, output);
    output.emit(firing.key, String(total));
  },
});

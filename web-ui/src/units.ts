// Parses durations and sizes as people write them, such as `1h 30m` and `1.5 GiB`.

type Units = [names: RegExp, size: bigint][];

const DURATION_UNITS: Units = [
  [/^(ms|milliseconds?)$/, 1n],
  [/^(s|secs?|seconds?)$/, 1000n],
  [/^(m|mins?|minutes?)$/, 60_000n],
  [/^(h|hrs?|hours?)$/, 3_600_000n],
  [/^(d|days?)$/, 86_400_000n],
  [/^(w|weeks?)$/, 604_800_000n],
];

const SIZE_UNITS: Units = [
  [/^(b|bytes?)$/, 1n],
  ...["k", "m", "g", "t", "p"].flatMap((prefix, index): Units => [
    [new RegExp(`^${prefix}b$`), 1000n ** BigInt(index + 1)],
    [new RegExp(`^${prefix}(ib?)?$`), 1024n ** BigInt(index + 1)],
  ]),
];

const TERM = /(\d+)(?:\.(\d+))?\s*([a-z]+)\s*/gy;

/** Milliseconds, or null if the text is invalid. Only 0 needs no unit: `7` could mean days or milliseconds. */
export function parseDuration(text: string): number | null {
  return parseTerms(text, DURATION_UNITS);
}

/** Bytes, or null if the text is invalid. `MB` is decimal; `MiB` and `M` are binary. Only 0 needs no unit. */
export function parseSize(text: string): number | null {
  return parseTerms(text, SIZE_UNITS);
}

function parseTerms(written: string, units: Units): number | null {
  const text = written.trim().toLowerCase();
  if (text === "0") return 0;
  if (text === "" || text.replace(TERM, "") !== "") return null;
  let sum = 0n;
  for (const [, whole = "", fraction = "", name = ""] of text.matchAll(TERM)) {
    const size = units.find(([names]) => names.test(name))?.[1];
    if (size === undefined || (size === 1n && fraction !== "")) return null;
    sum += (BigInt(whole + fraction) * size) / 10n ** BigInt(fraction.length);
  }
  return sum <= Number.MAX_SAFE_INTEGER ? Number(sum) : null;
}

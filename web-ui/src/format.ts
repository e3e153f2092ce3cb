// Formats counts, rates, sizes and durations. An unknown value is shown as a dash.

const DURATION_UNITS: [name: string, millis: number][] = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
  ["ms", 1],
];

/** Uses the largest unit that divides the duration, for example `1 h` or `90 min`. */
export function formatDuration(millis: number): string {
  if (!Number.isSafeInteger(millis)) return `about ${millis} ms`;
  const unit = DURATION_UNITS.find(([, size]) => millis >= size && millis % size === 0);
  return unit === undefined ? `${millis} ms` : `${millis / unit[1]} ${unit[0]}`;
}

const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

export function formatCount(number: number | null): string {
  return number === null ? "–" : NUMBER.format(number);
}

export function formatPipelineLag({ lag, lag_is_exact }: { lag: number | null; lag_is_exact: boolean }): string {
  return (lag && !lag_is_exact ? "≤\u00a0" : "") + formatCount(lag);
}

/** For example `1 topic` or `1,000 topics`. */
export function formatQuantity(count: number, singular: string, plural = `${singular}s`): string {
  return `${formatCount(count)} ${count === 1 ? singular : plural}`;
}

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function formatBytes(bytes: number | null): string {
  if (bytes === null) return "–";
  if (bytes < 1024) return `${Math.round(bytes)} B`;
  const [name, size] = byteUnit(bytes);
  return `${(bytes / size).toFixed(1)} ${name}`;
}

/** The largest unit that is not larger than `bytes`. */
export function byteUnit(bytes: number): [name: string, size: number] {
  const power = Math.max(0, BYTE_UNITS.findLastIndex((_, index) => bytes >= 1024 ** index));
  return [BYTE_UNITS[power] ?? "B", 1024 ** power];
}

/** Uses the largest unit that divides the size, for example `1 GiB` or `1048588 B`. */
export function formatExactBytes(bytes: number): string {
  const power = Math.max(0, BYTE_UNITS.findLastIndex((_, index) => bytes > 0 && bytes % 1024 ** index === 0));
  return `${bytes / 1024 ** power} ${BYTE_UNITS[power]}`;
}

/** A rate without its unit. A slow rate is never rounded to 0. */
export function formatRate(rate: number | null): string {
  if (rate !== null && rate > 0 && rate < 0.1) return "< 0.1";
  return formatCount(rate !== null && rate >= 10 ? Math.round(rate) : rate);
}

/** A measured duration, rounded down to a unit of which it has at least two: `90 s`, `42 min`, `3 d`. */
export function formatSpan(millis: number | null): string {
  if (millis === null) return "–";
  const [name, size] = DURATION_UNITS.find(([, unit]) => millis >= 2 * unit) ?? ["ms", 1];
  return `${formatCount(Math.floor(millis / size))} ${name}`;
}

/** Covers the sampling interval and small differences between clocks. */
const NOW_MS_MAX = 15_000;

/** For example `now`, `34 min ago` or `in 3 d`. */
export function formatAgo(millis: number | null, now: number): string {
  if (millis === null) return "–";
  if (Math.abs(now - millis) <= NOW_MS_MAX) return "now";
  return millis < now ? `${formatSpan(now - millis)} ago` : `in ${formatSpan(millis - now)}`;
}

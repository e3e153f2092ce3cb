// Summarise request latencies for a dashboard.
export const inputs = [[120, 85, 12400, 97.5], []];

export function handle(value) {
  if (!value.length) return null;
  const started = performance.now();
  const sorted = value.toSorted((a, b) => a - b);
  const mean = sorted.reduce((a, b) => a + b) / sorted.length;
  console.debug(`summarised in ${performance.now() - started} ms`);
  return { mean: Number(mean.toFixed(1)), worst: `${sorted.at(-1).toLocaleString('en-US')} ms` };
}

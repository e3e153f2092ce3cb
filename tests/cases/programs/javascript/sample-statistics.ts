// Summarise a list of numbers.
interface Summary { n: number; mean: number; sd: number; p95: number; geo: string; label: string }

export const inputs = [
  '12.5 13.1 900 14 0.3',
  '1 2 3 4',
  '1500000 1e3 0.1',
];

export function handle(text: string): Summary {
  const xs = Float64Array.from(text.split(/\s+/), Number).sort();
  const mean = xs.reduce((a, b) => a + b, 0) / xs.length;
  const sd = Math.sqrt(xs.reduce((a, b) => a + (b - mean) ** 2, 0) / xs.length);
  const geo = Math.exp(xs.reduce((a, b) => a + Math.log(b), 0) / xs.length).toPrecision(5);
  return { n: xs.length, mean, sd, p95: xs[Math.ceil(0.95 * xs.length) - 1], geo, label: new Intl.NumberFormat('en', { notation: 'compact' }).format(xs.at(-1)!) };
}

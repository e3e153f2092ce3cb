// Read partition values from a storage key.
import path from 'node:path';

export const inputs = ['orders/dt=2024-05-01/region=eu/part-0.parquet', 'uploads/May%20report.csv'];

export function handle(value) {
  const { dir, name, ext } = path.posix.parse(decodeURIComponent(value));
  const pairs = dir.split('/').filter((part) => part.includes('=')).map((part) => part.split('='));
  return { name, format: ext.slice(1), partitions: Object.fromEntries(pairs) };
}

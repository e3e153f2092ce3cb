// Add up the lines of an order by category.
import assert from 'node:assert/strict';
type Line = { sku: string; cat: string; qty: number; price: string };
class Totals<K> {
  #m = new Map<K, number>();
  add(k: K, cents: number): this { this.#m.set(k, (this.#m.get(k) ?? 0) + cents); return this; }
  toJSON() { return [...this.#m].map(([k, c]) => ({ cat: k, total: (c / 100).toFixed(2) })); }
}

export const inputs = [
  '[{"sku":"a","cat":"toys","qty":3,"price":"19.99"},{"sku":"b","cat":"food","qty":1,"price":"1.005"},{"sku":"c","cat":"toys","qty":2,"price":"0.10"}]',
  '[]',
  '[{"sku":"z","cat":"tv","qty":1,"price":"1299"}]',
];

export function handle(text: string) {
  const lines = JSON.parse(text) as Line[];
  assert.ok(Array.isArray(lines), 'expected a list');
  return lines.reduce((t, l) => t.add(l.cat, Math.round(parseFloat(l.price) * 100) * l.qty), new Totals<string>());
}

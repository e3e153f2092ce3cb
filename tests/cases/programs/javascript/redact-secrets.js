// Hide secrets, and tell whether there were any.
import { isDeepStrictEqual, format } from 'node:util';
const SECRET = new Set(['password', 'token', 'ssn']);

export const inputs = [
  '{"user":{"name":"a","password":"x"},"card":"4111111111111111"}',
  '{"items":[{"token":"t"},{"n":1}]}',
  '{"ok":true,"v":null}',
];

export function handle(text) {
  const original = JSON.parse(text);
  const copy = structuredClone(original);
  (function walk(o) {
    for (const [k, v] of Object.entries(o)) {
      if (SECRET.has(k)) o[k] = '***';
      else if (v && typeof v === 'object') walk(v);
      else if (typeof v === 'string') o[k] = v.replace(/(?<!\d)\d{12}(?=\d{4}\b)/g, m => '*'.repeat(m.length));
    }
  })(copy);
  return { copy, note: format('%s: %d keys %j', isDeepStrictEqual(original, copy) ? 'clean' : 'redacted', Object.keys(copy).length, Object.keys(copy)) };
}

// Flatten nested objects into dotted column names.
type Row = Record<string, unknown>;
export const inputs: Row[] = [{ user: { geo: { city: 'Oslo' } }, tags: ['a'] }, { id: null }];

function flatten(row: Row, prefix = ''): [string, unknown][] {
  return Object.entries(row).flatMap(([key, item]): [string, unknown][] =>
    item && typeof item === 'object' && !Array.isArray(item)
      ? flatten(item as Row, `${prefix}${key}.`)
      : [[prefix + key, item]]);
}

export function handle(value: Row): Row {
  return Object.fromEntries(flatten(value));
}

// Turn a quoted CSV row into a customer record.
export const inputs = ['1,"Doe, Jane",12.50', '2,"Al ""Ace"" Li",', '3'];

export function handle(value) {
  const cells = [...value.matchAll(/(?:^|,)(?:"((?:[^"]|"")*)"|([^,]*))/g)]
    .map(([, quoted, bare]) => quoted?.replaceAll('""', '"') ?? bare);
  if (cells.length !== 3) return { error: `expected 3 columns, got ${cells.length}` };
  const [id, name, balance] = cells;
  return { id: Number(id), name, balance: balance ? parseFloat(balance) : null };
}

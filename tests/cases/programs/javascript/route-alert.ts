// Route a logfmt line by its severity.
enum Route { Pager = 'pager', Archive = 'archive' }
export const inputs = ['level=error msg="disk full"', 'level=info msg=started'];

export function handle(value: string) {
  const fields: Record<string, string> = {};
  for (const [, key, quoted, bare] of value.matchAll(/(\w+)=(?:"([^"]*)"|(\S+))/g)) {
    fields[key] = quoted ?? bare;
  }
  return { ...fields, route: fields.level === 'error' ? Route.Pager : Route.Archive };
}

// Parse a common-format access log line.
export const inputs = ['203.0.113.9 - ana [10/Oct/2023:13:55:36 -0700] "GET /cart HTTP/1.1" 200 2326', 'truncated'];
const LINE = /^(?<ip>\S+) \S+ (?<user>\S+) \[(?<time>.+?)\] "(?<method>\w+) (?<path>\S+) .+" (?<status>\d+)/;

export function handle(value) {
  const match = LINE.exec(value);
  if (!match) {
    console.warn('Skipping line: %s', value);
    return null;
  }
  const { time, status, ...rest } = match.groups;
  const at = new Date(time.replace(':', ' ').replaceAll('/', ' '));
  return { ...rest, status: Number(status), at: at.toISOString() };
}

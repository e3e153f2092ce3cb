// Splits a long list into pages.
import { formatCount } from "../time";

export interface Page<Row> {
  rows: Row[];
  number: number;
  count: number;
}

/** Pages count from 1. The nearest page replaces one that does not exist, because lists shrink while they are shown. */
export function pageOf<Row>(rows: Row[], size: number, wanted = 1): Page<Row> {
  const count = Math.max(1, Math.ceil(rows.length / size));
  const number = Math.max(1, Math.min(wanted, count));
  return { rows: rows.slice((number - 1) * size, number * size), number, count };
}

export function Pager({ page: { number, count }, onPage }: { page: Page<unknown>; onPage: (number: number) => void }) {
  if (count === 1) return null;
  return (
    <p className="row center">
      <button type="button" disabled={number === 1} onClick={() => onPage(number - 1)}>
        Previous page
      </button>
      <button type="button" disabled={number === count} onClick={() => onPage(number + 1)}>
        Next page
      </button>
      <span className="quiet" role="status">
        Page {formatCount(number)} of {formatCount(count)}
      </span>
    </p>
  );
}

// Splits a long list into pages.
import { formatCount } from "../format";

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

interface PagerProps {
  page: { number: number; count: number };
  onPage: (number: number) => void;
}

export function Pager({ page: { number, count }, onPage }: PagerProps) {
  if (count === 1) return null;
  return (
    <p className="controls pager">
      <button type="button" className="button" disabled={number === 1} onClick={() => onPage(number - 1)}>
        Previous page
      </button>
      <button type="button" className="button" disabled={number === count} onClick={() => onPage(number + 1)}>
        Next page
      </button>
      <span className="quiet" role="status">
        Page {formatCount(number)} of {formatCount(count)}
      </span>
    </p>
  );
}

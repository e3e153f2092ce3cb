// The table of every list. On a phone, a row becomes two or three lines.
import { Fragment, type Key, type ReactNode } from "react";

export interface Column<Row, Sort extends string = never> {
  header: string;
  /** Replaces the visible header. `null` leaves only the text for screen readers. */
  headerContent?: ReactNode;
  cell: (row: Row) => ReactNode;
  /** `num`, `fit` or a width. On phones, `wide` is hidden, `full` takes a line, `under` is on the last line. */
  className?: string;
  /** Words before and after the value on phones, which have no headers. */
  before?: string;
  unit?: string;
  sort?: Sort;
}

export interface Order<Sort extends string> {
  sort: Sort;
  descending: boolean;
}

export interface RowsProps<Row, Sort extends string> {
  label: string;
  columns: Column<Row, Sort>[];
  rows: readonly Row[];
  rowKey: (row: Row) => Key;
  marks?: (row: Row) => Record<`data-${string}`, string | number | undefined>;
  /** An explanation across all columns, below its row. */
  below?: (row: Row) => ReactNode;
  /** The order that `rows` already has. */
  order?: Order<Sort>;
  onOrder?: (order: Order<Sort>) => void;
  /** Further table bodies. */
  children?: ReactNode;
}

export function Rows<Row, Sort extends string = never>(properties: RowsProps<Row, Sort>) {
  const { label, columns, order, onOrder, children } = properties;
  return (
    <table className="rows" aria-label={label}>
      <thead>
        <tr>
          {columns.map((column) => (
            <Header key={column.header} column={column} order={order} onOrder={onOrder} />
          ))}
        </tr>
      </thead>
      <tbody>
        <RowLines {...properties} />
      </tbody>
      {children}
    </table>
  );
}

export function RowLines<Row, Sort extends string>({ columns, rows, rowKey, marks, below }: RowsProps<Row, Sort>) {
  return rows.map((row) => {
    const explanation = below?.(row) || null;
    return (
      <Fragment key={rowKey(row)}>
        <tr className={explanation === null ? undefined : "joined"} {...marks?.(row)}>
          {columns.map(({ header, cell, className, before, unit }) => (
            <td key={header} className={className} data-before={before} data-unit={unit}>
              {cell(row)}
            </td>
          ))}
        </tr>
        {explanation !== null && (
          <tr className="why">
            <td colSpan={columns.length}>{explanation}</td>
          </tr>
        )}
      </Fragment>
    );
  });
}

type HeaderProps<Row, Sort extends string> = Pick<RowsProps<Row, Sort>, "order" | "onOrder"> & { column: Column<Row, Sort> };

/** The classes of a column that its header shares. The others arrange the cells on a phone. */
const HEADER_CLASS = /^(num|fit|wide|extra|w\d+)$/;

function Header<Row, Sort extends string>({ column, order, onOrder }: HeaderProps<Row, Sort>) {
  const { header, headerContent, className = "", sort } = column;
  const classes = className.split(" ").filter((name) => HEADER_CLASS.test(name));
  const isSorted = order !== undefined && order.sort === sort;
  const direction = order?.descending === true ? "descending" : "ascending";
  // The first click puts the largest numbers on top.
  const descending = isSorted ? !order.descending : classes.includes("num");
  return (
    <th scope="col" className={classes.join(" ")} aria-sort={isSorted ? direction : undefined}>
      {sort === undefined ? (
        <span className={headerContent === undefined ? undefined : "hidden"}>{header}</span>
      ) : (
        <button type="button" onClick={() => onOrder?.({ sort, descending })}>
          {header}
        </button>
      )}
      {headerContent}
    </th>
  );
}

/** A sorted copy. Unknown values come last in both directions. */
export function sortRows<Row>(rows: readonly Row[], value: (row: Row) => string | number | null, descending: boolean): Row[] {
  return rows.toSorted((first, second) => {
    const [a, b] = [value(first), value(second)];
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    return (Number(a > b) - Number(a < b)) * (descending ? -1 : 1);
  });
}

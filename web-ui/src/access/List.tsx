// A filtered list with pages and one main action, as each tab of the access page has it.
import type { UseQueryResult } from "@tanstack/react-query";
import { useNavigate, useSearch } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { Find } from "../parts/Controls";
import { Empty, QueryState } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { ROWS_PER_PAGE } from "./requests";
import { type AccessSearch, accessSearch } from "./search";

interface ListProps<Row> {
  /** In the plural, as it stands in a sentence. */
  what: string;
  query: UseQueryResult;
  rows: Row[] | undefined;
  columns: Column<Row>[];
  /** Identifies a row. The filter looks for its text here. */
  textOf: (row: Row) => string;
  action: ReactNode;
  /** Replaces a list without rows. */
  children: ReactNode;
}

export function List<Row>({ what, query, rows, columns, textOf, action, children }: ListProps<Row>) {
  const { filter, page: number } = accessSearch(useSearch({ strict: false }));
  const navigate = useNavigate();
  const change = (part: AccessSearch) => void navigate({ to: ".", search: (before) => ({ ...before, page: undefined, ...part }), replace: true });
  const found = (rows ?? []).filter((row) => textOf(row).toLowerCase().includes(filter?.toLowerCase() ?? ""));
  const page = pageOf(found, ROWS_PER_PAGE, number);
  return (
    <>
      <div className="controls">
        <Find label={`Filter ${what}`} value={filter} onChange={(text) => change({ filter: text })} />
        <span className="push">{action}</span>
      </div>
      <QueryState query={query} what={`the ${what}`} />
      {rows?.length === 0 && <Empty>{children}</Empty>}
      {found.length === 0 && (rows?.length ?? 0) > 0 && <Empty onClear={() => change({ filter: undefined })}>No {what} match.</Empty>}
      {found.length > 0 && <Rows label={what} columns={columns} rows={page.rows} rowKey={textOf} />}
      <Pager page={page} onPage={(chosen) => change({ page: chosen })} />
    </>
  );
}

/** The last column, with a row's buttons. */
export function actionsColumn<Row>(cell: (row: Row) => ReactNode): Column<Row> {
  return { header: "Actions", headerContent: null, className: "num fit", cell };
}

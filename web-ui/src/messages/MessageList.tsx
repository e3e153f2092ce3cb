// The table with the open message, and the dialogs that depend on the table's columns.
import { type ReactNode, type RefObject, useLayoutEffect, useMemo, useRef, useState } from "react";
import type { RecordRow } from "../api/records";
import { useZone } from "../parts/zone";
import { availableColumns } from "./columns";
import { ColumnsDialog } from "./ColumnsDialog";
import { DownloadDialog } from "./DownloadDialog";
import { hitPattern } from "./hits";
import { layoutOf } from "./layout";
import { MessageDetail } from "./MessageDetail";
import { MessageTable } from "./MessageTable";
import { useMessagesRoute } from "./route";
import { useRowNavigation } from "./rowNavigation";

interface MessageListProps {
  rows: RecordRow[];
  /** The rows that decide the columns. By default, `rows`. */
  sample?: RecordRow[];
  /** Shown below the table. */
  children: ReactNode;
}

export function MessageList({ rows, sample = rows, children }: MessageListProps) {
  const { search } = useMessagesRoute();
  const [zone] = useZone();
  const element = useRef<HTMLDivElement>(null);
  const width = useWidthInRem(element);
  const hit = useMemo(() => hitPattern(search.text), [search.text]);
  const available = useMemo(() => availableColumns(sample, hit), [sample, hit]);
  const layout = layoutOf({ width, rows, sample, available, search, zone });
  const paths = layout.columns.map(({ path }) => path);
  const { openIndex, moveTo, close } = useRowNavigation(element, rows);

  const step = (index: number) => (openIndex >= 0 && index in rows ? () => moveTo(index) : undefined);
  const detail = search.open !== undefined && (
    <MessageDetail id={search.open} hit={hit} onPrevious={step(openIndex - 1)} onNext={step(openIndex + 1)} onClose={close} />
  );
  const isInTable = !layout.isBeside && openIndex >= 0;
  return (
    <>
      <div ref={element} className={layout.isBeside && detail ? "messages beside" : "messages"}>
        <div>
          {rows.length > 0 && (
            <MessageTable rows={rows} layout={layout} hit={hit} openIndex={openIndex} detail={isInTable && detail} />
          )}
          {children}
        </div>
        {!isInTable && detail}
      </div>
      {search.dialog === "columns" && <ColumnsDialog available={available.map(({ path }) => path)} shown={paths} />}
      {search.dialog === "download" && <DownloadDialog fields={paths} />}
    </>
  );
}

function useWidthInRem(element: RefObject<HTMLElement | null>): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const { current } = element;
    if (current === null) return;
    const measure = () => setWidth(current.clientWidth / Number.parseFloat(getComputedStyle(document.documentElement).fontSize));
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(current);
    return () => observer.disconnect();
  }, [element]);
  return width;
}

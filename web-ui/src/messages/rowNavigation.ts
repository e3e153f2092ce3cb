// Moves through the rows of the message table. An open message follows the focus.
import { type RefObject, useEffect, useEffectEvent } from "react";
import type { RecordRow } from "../api/records";
import { useMessagesRoute } from "./route";

const PAGE_KEY_ROWS = 15;
const TEXT_FIELDS = "input:not([type=radio], [type=checkbox]), select, textarea";

/** j, k and Esc work anywhere on the page. The other keys need the focus on a row. */
export function useRowNavigation(list: RefObject<HTMLElement | null>, rows: RecordRow[]) {
  const { search, change, replace } = useMessagesRoute();
  const openIndex = rows.findIndex(({ id }) => id === search.open);
  const lines = () => Array.from(list.current?.querySelectorAll<HTMLElement>("tr[data-id]") ?? []);

  const moveTo = (index: number) => {
    const line = lines()[Math.min(Math.max(index, 0), rows.length - 1)];
    line?.focus();
    if (line !== undefined && search.open !== undefined) replace({ open: line.dataset.id });
  };
  const close = () => {
    lines()[openIndex]?.focus();
    change({ open: undefined });
  };
  const onKey = useEffectEvent((event: KeyboardEvent) => {
    const { key, target } = event;
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]") !== null) return;
    if (!(target instanceof HTMLElement) || target.matches(TEXT_FIELDS)) return;
    const focused = lines().indexOf(target);
    const at = focused < 0 ? openIndex : focused;
    const onRow = {
      ArrowDown: at + 1,
      ArrowUp: at - 1,
      PageDown: at + PAGE_KEY_ROWS,
      PageUp: at - PAGE_KEY_ROWS,
      Home: 0,
      End: rows.length,
    };
    const moves: Record<string, number> = { j: at + 1, k: at - 1, ...(focused < 0 ? {} : onRow) };
    const to = moves[key];
    if (to !== undefined) moveTo(to);
    else if (focused >= 0 && (key === "Enter" || key === " ")) target.click();
    else if (key === "Escape" && search.open !== undefined) close();
    else return;
    event.preventDefault();
  });
  useEffect(() => {
    const listener = (event: KeyboardEvent) => onKey(event);
    document.addEventListener("keydown", listener);
    return () => document.removeEventListener("keydown", listener);
  }, []);
  return { openIndex, moveTo, close };
}

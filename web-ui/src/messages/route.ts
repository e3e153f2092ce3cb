// Reads and changes the URL of the Messages tab.
import { getRouteApi } from "@tanstack/react-router";
import { useMemo } from "react";
import { useRegistry } from "../schemas/queries";
import type { MessagesSearch } from "./search";

const route = getRouteApi("/topics/$topic/messages");

/** `change` adds an entry to the browser's history. `replace` is for steps that Back should skip. `format` is the one in effect. */
export function useMessagesRoute() {
  const { topic } = route.useParams();
  const search: MessagesSearch = route.useSearch();
  const navigate = route.useNavigate();
  const actions = useMemo(() => {
    const go = (part: Partial<MessagesSearch>, replace: boolean) =>
      void navigate({ search: (before) => ({ ...before, ...part }), replace, resetScroll: false });
    return {
      change: (part: Partial<MessagesSearch>) => go(part, false),
      replace: (part: Partial<MessagesSearch>) => go(part, true),
      closeDialog: () => go({ dialog: undefined }, true),
    };
  }, [navigate]);
  const usualFormat = useRegistry().format;
  return { topic, search, format: search.format ?? usualFormat, usualFormat, ...actions };
}

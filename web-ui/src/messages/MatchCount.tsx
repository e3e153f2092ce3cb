// Counts the matches of all pages of a search. The parent remounts it when the search changes.
import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { errorMessage } from "../api/problem";
import { countMatches } from "../api/search";
import { formatQuantity } from "../format";
import { type Logs, wholeSearch } from "./paging";
import { useMessagesRoute } from "./route";

export function MatchCount({ logs }: { logs: Logs }) {
  const { topic, search, format } = useMessagesRoute();
  const [count, setCount] = useState(0);
  const running = useRef<AbortController>(null);
  useEffect(() => () => running.current?.abort(), []);

  const counting = useMutation({
    mutationFn: () => {
      running.current = new AbortController();
      setCount(0);
      return countMatches(wholeSearch(topic, { ...search, format }, logs), setCount, running.current.signal);
    },
  });
  const matches = formatQuantity(count, "match", "matches");
  const isComplete = counting.isSuccess && !logs.isPartial;

  return (
    <>
      <button type="button" className="button bare" onClick={() => (counting.isPending ? running.current?.abort() : counting.mutate())}>
        {counting.isPending ? "Stop counting" : "Count matches"}
      </button>
      {!counting.isIdle && (
        <span role="status" aria-busy={counting.isPending} data-matches={isComplete ? count : undefined}>
          <b>{isComplete ? `${matches} in total` : `At least ${matches}`}</b>
          {counting.isError && counting.error.name !== "AbortError" && <span className="bad">: {errorMessage(counting.error)}</span>}
        </span>
      )}
    </>
  );
}
